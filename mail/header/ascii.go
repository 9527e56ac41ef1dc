package header

import (
	"fmt"
	"mime"
	"strings"
	"unicode/utf8"

	"quorumta/internal/textutil"
	"quorumta/mail"
)

// ToASCII returns the field downgraded to ASCII. Text becomes encoded words (RFC 2047), file names use RFC 2231, and
// domains become A-labels. Addresses and links remain usable. lossless is false if an address has no ASCII form, in
// which case it survives only as text.
func (f Field) ToASCII() (downgraded Field, lossless bool) {
	name := f.Name()
	if textutil.IsASCII(string(f)) || name == "" {
		return f, textutil.IsASCII(string(f))
	}
	value := f.Text()
	width := preferredLineLen - len(name) - len(": ")
	lossless = true
	switch lower := strings.ToLower(name); {
	case lower == "content-type" || lower == "content-disposition":
		value = downgradeParameters(value)
	case strings.HasPrefix(lower, "list-") || strings.HasSuffix(lower, "-id") || lower == "references" || lower == "in-reply-to" || lower == "archived-at":
		value = downgradeLinks(value, width)
	case isAddressField(lower) || (!strings.ContainsAny(value, " \t") && strings.Contains(value, "@")):
		value, lossless = downgradeAddressList(value, width)
	default:
		value = downgradeText(value, width)
	}
	return NewField(name, value).Folded(), lossless
}

// isAddressField reports whether the lowercase name is that of a field containing addresses (RFC 5322, section
// 3.6), including trace and nonstandard fields.
func isAddressField(name string) bool {
	switch name {
	case "return-path", "delivered-to", "errors-to", "apparently-to",
		"return-receipt-to", "disposition-notification-to", "mail-followup-to", "mail-reply-to", "x-original-to":
		return true
	}
	return HasAddresses(name)
}

// downgradeText encodes the words of unstructured text that are non-ASCII or too long for a line. Addresses remain
// machine-readable. width is the space left on the first line.
func downgradeText(value string, width int) string {
	const whitespace = " \t"
	var b strings.Builder
	coded := "" // adjacent words to encode together
	end := func() {
		if coded != "" {
			b.WriteString(encodeWords(coded, width-b.Len()))
			coded = ""
		}
	}
	between := ""
	for value != "" {
		n := strings.IndexAny(value, whitespace)
		if n < 0 {
			n = len(value)
		}
		word := value[:n]
		address, ok := downgradeAddress(strings.Trim(word, "<>(),;."))
		switch {
		case word == "": // the value starts with white space
		case textutil.IsASCII(word) && n < maxLineLen-preferredLineLen:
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
		rest := strings.TrimLeft(value[n:], whitespace)
		between = value[n : len(value)-len(rest)]
		value = rest
	}
	end()
	return b.String() + between
}

// downgradeAddress converts an address's domain to A-labels. ok is false if the address is invalid or still not
// ASCII.
func downgradeAddress(text string) (address string, ok bool) {
	if textutil.IsASCII(text) {
		return text, true
	}
	a, err := mail.ParseAddress(stripComments(text, ""))
	a = a.ToASCII()
	if err != nil || !a.IsASCII() {
		return "", false
	}
	return a.String(), true
}

// downgradeLinks percent-encodes the non-ASCII bytes between < and > (RFC 3987, section 3.1), and encodes the rest
// as text.
func downgradeLinks(value string, width int) string {
	var b strings.Builder
	for value != "" {
		start := strings.IndexByte(value, '<')
		end := strings.IndexByte(value, '>') + 1
		if start < 0 || end <= start {
			start = len(value)
			end = len(value)
		}
		b.WriteString(downgradeText(value[:start], width-b.Len()))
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

// downgradeAddressList converts an address list to ASCII, encoding the display names. An address without an ASCII form
// becomes the name of an empty group (RFC 6857, section 3.1.4), and lossless is then false.
func downgradeAddressList(value string, width int) (list string, lossless bool) {
	var b strings.Builder
	lossless = true
	for value != "" {
		end := nextDelimiter(value)
		before := value[:end]
		width := width - b.Len()
		if !strings.HasPrefix(value[end:], "<") {
			text, ok := downgradeMailbox(before, width)
			lossless = lossless && ok
			end = min(end+1, len(value))
			b.WriteString(text + value[len(before):end])
			value = value[end:]
			continue
		}
		address, rest, _ := strings.Cut(value[end+1:], ">")
		value = rest
		if plain, ok := downgradeAddress(address); ok {
			b.WriteString(downgradePhrase(before, width) + "<" + plain + ">")
			continue
		}
		lossless = false
		b.WriteString(downgradePhrase(before+address, width) + ":;")
	}
	return b.String(), lossless
}

// nextDelimiter returns the offset of the first character that ends a display name or address, or len(value).
func nextDelimiter(value string) int {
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

// downgradeMailbox converts a list element without angle brackets to ASCII. It is either an address with optional
// comments, or a group name.
func downgradeMailbox(text string, width int) (downgraded string, lossless bool) {
	if textutil.IsASCII(text) {
		return text, true
	}
	boxes := Mailboxes(text)
	if len(boxes) == 0 {
		return downgradePhrase(text, width), true
	}
	start := boxes[0].AddrStart
	end := boxes[0].AddrEnd
	address, ok := downgradeAddress(text[start:end])
	if !ok {
		return downgradePhrase(text, width) + ":;", false
	}
	comment := func(s string) string {
		inside := strings.Trim(s, " \t()")
		if textutil.IsASCII(inside) {
			return s
		}
		return strings.Replace(s, inside, encodeWords(inside, 0), 1)
	}
	return comment(text[:start]) + address + comment(text[end:]), true
}

// downgradePhrase encodes a non-ASCII display name, preserving the surrounding white space.
func downgradePhrase(text string, width int) string {
	name := strings.Trim(text, " \t")
	if textutil.IsASCII(name) {
		return text
	}
	plain := strings.NewReplacer(`\"`, `"`, `\\`, `\`, `"`, "").Replace(name)
	if decoded, err := new(mime.WordDecoder).DecodeHeader(plain); err == nil {
		plain = decoded
	}
	return strings.Replace(text, name, encodeWords(plain, width), 1)
}
