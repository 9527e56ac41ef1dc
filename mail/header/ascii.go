package header

import (
	"fmt"
	"mime"
	"strings"
	"unicode/utf8"

	"quorumta/mail"
)

// ASCII is the field without octets above 127, for whoever takes none. What people read goes
// in encoded words (RFC 2047), names of files by RFC 2231, domains in the labels of the DNS;
// addresses and links stay what they are. whole is false where an address has no such form:
// of that only the text is left.
func (f Field) ASCII() (in Field, whole bool) {
	name := f.Name()
	if isASCII(string(f)) || name == "" {
		return f, isASCII(string(f))
	}
	value, room := f.Text(), usualLine-len(name)-len(": ")
	whole = true
	switch lower := strings.ToLower(name); {
	case lower == "content-type" || lower == "content-disposition":
		value = parametersASCII(value)
	case strings.HasPrefix(lower, "list-") || strings.HasSuffix(lower, "-id") || lower == "references" || lower == "in-reply-to" || lower == "archived-at":
		value = linksASCII(value, room)
	case hasAddresses(lower) || !strings.ContainsAny(value, " \t") && strings.Contains(value, "@"):
		value, whole = addressesASCII(value, room)
	default:
		value = textASCII(value, room)
	}
	return Make(name, value).Folded(), whole
}

// hasAddresses reports whether a field consists of addresses (RFC 5322, section 3.6), by its
// name in lower case.
func hasAddresses(name string) bool {
	switch name {
	case "return-path", "delivered-to", "errors-to", "apparently-to",
		"return-receipt-to", "disposition-notification-to", "mail-followup-to", "mail-reply-to", "x-original-to":
		return true
	}
	return HasAddresses(name)
}

// textASCII is a text whose words beyond ASCII are encoded, and such as no line has room for.
// Addresses in it stay readable for programs.
func textASCII(value string, room int) string {
	const white = " \t"
	var b strings.Builder
	coded := "" // what is to be encoded together
	end := func() {
		if coded != "" {
			b.WriteString(words(coded, room-b.Len()))
			coded = ""
		}
	}
	between := ""
	for value != "" {
		n := strings.IndexAny(value, white)
		if n < 0 {
			n = len(value)
		}
		word := value[:n]
		address, ok := addressASCII(strings.Trim(word, "<>(),;."))
		switch {
		case word == "":
		case isASCII(word) && n < longestLine-usualLine:
			end()
			b.WriteString(between + word)
		case ok && strings.Contains(word, "@"):
			end()
			b.WriteString(between + strings.Replace(word, strings.Trim(word, "<>(),;."), address, 1))
		case coded != "":
			coded += between + word
		default:
			b.WriteString(between)
			coded = word
		}
		rest := strings.TrimLeft(value[n:], white)
		between, value = value[n:len(value)-len(rest)], rest
	}
	end()
	return b.String() + between
}

// addressASCII is an address with its domain in the labels of the DNS. ok is false where that
// is not all that it lacks.
func addressASCII(text string) (address string, ok bool) {
	if isASCII(text) {
		return text, true
	}
	a, err := mail.ParseAddress(bare(text, ""))
	if a = a.InASCII(); err != nil || !a.ASCII() {
		return "", false
	}
	return a.String(), true
}

// linksASCII has what stands within < and >, where programs look for it, as links have it
// (RFC 3987, section 3.1), and the rest as text.
func linksASCII(value string, room int) string {
	var b strings.Builder
	for value != "" {
		start := strings.IndexByte(value, '<')
		end := strings.IndexByte(value, '>') + 1
		if start < 0 || end <= start {
			start, end = len(value), len(value)
		}
		b.WriteString(textASCII(value[:start], room-b.Len()))
		for i := start; i < end; i++ {
			if value[i] < utf8.RuneSelf {
				b.WriteByte(value[i])
			} else {
				fmt.Fprintf(&b, "%%%02X", value[i])
			}
		}
		value = value[end:]
	}
	return b.String()
}

// addressesASCII is a list of addresses whose names are encoded. One that has no form in ASCII
// becomes the name of a group without members (RFC 6857, section 3.1.4); whole is false then.
func addressesASCII(value string, room int) (list string, whole bool) {
	var b strings.Builder
	whole = true
	for value != "" {
		end := mark(value)
		before, room := value[:end], room-b.Len()
		if !strings.HasPrefix(value[end:], "<") {
			text, ok := mailboxASCII(before, room)
			whole = whole && ok
			end = min(end+1, len(value))
			b.WriteString(text + value[len(before):end])
			value = value[end:]
			continue
		}
		address, rest, _ := strings.Cut(value[end+1:], ">")
		value = rest
		if plain, ok := addressASCII(address); ok {
			b.WriteString(phraseASCII(before, room) + "<" + plain + ">")
			continue
		}
		whole = false
		b.WriteString(phraseASCII(before+address, room) + ":;")
	}
	return b.String(), whole
}

// mark is where the next character stands that ends a name or an address; the length where
// there is none.
func mark(value string) int {
	for at := 0; at < len(value); {
		switch value[at] {
		case '<', ',', ';', ':':
			return at
		case '"':
			at = skipQuoted(value, at, '"')
		case '[':
			at = skipQuoted(value, at, ']')
		case '(':
			at = skipComment(value, at)
		default:
			at++
		}
	}
	return len(value)
}

// mailboxASCII is what stands in a list without < and >: an address, which may have a comment,
// or the name of a group.
func mailboxASCII(text string, room int) (in string, whole bool) {
	if isASCII(text) {
		return text, true
	}
	boxes := Mailboxes(text)
	if len(boxes) == 0 {
		return phraseASCII(text, room), true
	}
	start, end := boxes[0].AddrStart, boxes[0].AddrEnd
	address, ok := addressASCII(text[start:end])
	if !ok {
		return phraseASCII(text, room) + ":;", false
	}
	comment := func(s string) string {
		inside := strings.Trim(s, " \t()")
		if isASCII(inside) {
			return s
		}
		return strings.Replace(s, inside, words(inside, 0), 1)
	}
	return comment(text[:start]) + address + comment(text[end:]), true
}

// phraseASCII is a name, with the white space around it.
func phraseASCII(text string, room int) string {
	name := strings.Trim(text, " \t")
	if isASCII(name) {
		return text
	}
	plain := strings.NewReplacer(`\"`, `"`, `\\`, `\`, `"`, "").Replace(name)
	if decoded, err := new(mime.WordDecoder).DecodeHeader(plain); err == nil {
		plain = decoded
	}
	return strings.Replace(text, name, words(plain, room), 1)
}
