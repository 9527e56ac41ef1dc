package wire

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"quorumta/mail"
)

// TolerateMalformedCommands makes the connection accept the malformed commands that devices and scripts send, and that Postfix
// accepts by default. It does not change which content is accepted. It must be called before Serve.
func (c *Conn) TolerateMalformedCommands() { c.tolerant = true }

// IsTolerant reports whether TolerateMalformedCommands has been called.
func (c *Conn) IsTolerant() bool { return c.tolerant }

// trimLine takes a result of readLine. For a tolerated client it allows CR and NUL, and removes them from the end
// of the line.
func (c *Conn) trimLine(line []byte, err error) ([]byte, error) {
	if c.tolerant && (err == errBareCR || err == errNUL) {
		return bytes.TrimRight(line, "\r\x00"), nil
	}
	return line, err
}

// repairCommand normalizes the white space of a command line, and replaces invalid UTF-8 and control characters
// with U+FFFD. That character is harmless in a host name or display name, and repairPath rejects it in an address.
func repairCommand(line []byte) []byte {
	return bytes.TrimLeft(bytes.Map(func(r rune) rune {
		switch {
		case r == '\t' || r == '\r':
			return ' '
		case unicode.IsControl(r):
			return utf8.RuneError
		}
		return r
	}, bytes.ToValidUTF8(line, []byte(string(utf8.RuneError)))), " ")
}

// repairParameters returns the ESMTP parameters in s without repetitions. It also corrects the values that Postfix
// accepts although they are invalid: an unencoded "=" in xtext, an empty AUTH, and empty or repeated NOTIFY items.
func repairParameters(s string) string {
	words := slices.Compact(strings.Fields(s))
	for i, word := range words {
		keyword, value, hasValue := strings.Cut(word, "=")
		if !hasValue {
			continue
		}
		switch strings.ToUpper(keyword) {
		case "AUTH":
			value = cmp.Or(strings.ReplaceAll(value, "=", "+3D"), "<>")
		case "ENVID", "ORCPT":
			value = strings.ReplaceAll(value, "=", "+3D")
		case "NOTIFY":
			items := strings.FieldsFunc(strings.ToUpper(value), func(r rune) bool { return r == ',' })
			slices.Sort(items)
			value = strings.Join(slices.Compact(items), ",")
		}
		words[i] = keyword + "=" + value
	}
	return strings.Join(words, " ")
}

// repairHelloName replaces the characters that parseHelloName rejects with "?", as Postfix does.
func repairHelloName(name string) string {
	name = strings.Map(func(r rune) rune {
		if r == utf8.RuneError || strings.ContainsRune(helloSpecials, r) {
			return '?'
		}
		return r
	}, name)
	return strings.ToValidUTF8(name[:min(len(name), maxHelloName)], "")
}

// ensureSession reports whether there is a session. For a tolerated client that has not sent EHLO it starts
// one. If it returns false, the reply has been sent.
func (c *Conn) ensureSession() bool {
	switch {
	case c.session != nil:
		return true
	case c.tolerant:
		return c.startSession(hello{})
	}
	c.replyStatus(503, 5, 5, 1, "Send EHLO first")
	return false
}

// cutPath splits the argument of MAIL or RCPT like the function cutPath, but repairs that of a tolerated
// client.
func (c *Conn) cutPath(arg, keyword string) (mailbox, rest string, ok bool) {
	if !c.tolerant {
		return cutPath(arg, keyword)
	}
	if len(arg) < len(keyword) || !strings.EqualFold(arg[:len(keyword)], keyword) {
		return "", "", false
	}
	return repairPath(strings.TrimLeft(arg[len(keyword):], " "))
}

// repairPath extracts the address from the start of s, which may be written as in a message header, and
// returns the parameters after it. It fails if s lists several addresses, so that none is silently dropped. The
// caller must still validate the address.
func repairPath(s string) (mailbox, rest string, ok bool) {
	mask := maskQuoted(s)
	end := sloppyPathEnd(mask)
	if end <= 0 {
		return "", "", false
	}
	rest = repairParameters(s[end:])
	mask = mask[:end]
	start := strings.LastIndexByte(mask, '<') + 1
	if n := strings.IndexByte(mask[start:], '>'); n >= 0 {
		end = start + n
	}
	name := mask[:start]
	tail := mask[end:]
	// Text before or after the brackets may hold another address.
	if strings.Contains(name, ">") || (strings.Contains(name, "@") && strings.ContainsAny(name, ",;")) || strings.Trim(tail, ">,; ") != "" {
		return "", "", false
	}
	mailbox = repairAddress(s[start:end], mask[start:end])
	return mailbox, rest, (mailbox != "" || start > 0) && !strings.ContainsRune(mailbox, utf8.RuneError)
}

// maskQuoted returns a string of the same length as s, in which the bytes of quoted strings are "q" and those of
// comments are spaces.
func maskQuoted(s string) string {
	mask := []byte(s)
	for i := 0; i < len(mask); i++ {
		fill := byte('q')
		end := -1
		switch mask[i] {
		case '"':
			end = closingDelimiter(s, i, '"')
		case '(':
			fill = ' '
			end = closingDelimiter(s, i, ')')
		default:
			continue
		}
		if end < 0 {
			break // the rest is plain text
		}
		for ; i < end; i++ {
			mask[i] = fill
		}
		mask[end] = fill
	}
	return string(mask)
}

// closingDelimiter returns the index of the byte that closes the quoted string or comment at start, or -1.
func closingDelimiter(s string, start int, closing byte) int {
	for i, depth := start+1, 1; i < len(s); i++ {
		switch s[i] {
		case '\\':
			i++
		case closing:
			depth--
			if depth == 0 {
				return i
			}
		case s[start]:
			depth++
		}
	}
	return -1
}

// sloppyPathEnd returns the length of the path at the start of a masked argument, or -1 if an angle bracket is
// not closed. The path ends at a space outside angle brackets, unless that follows a display name.
func sloppyPathEnd(mask string) int {
	// An ESMTP parameter such as AUTH=<> can contain angle brackets too.
	name, _, bracketed := strings.Cut(mask, "<")
	words := strings.Fields(name)
	bracketed = bracketed && (len(words) < 2 || !strings.Contains(words[len(words)-1], "="))
	start := len(mask) - len(strings.TrimLeft(mask, " "))
	if bracketed {
		start = len(name)
	}
	depth := 0
	for i := start; i < len(mask); i++ {
		switch {
		case mask[i] == '<':
			depth++
		case mask[i] == '>':
			depth = max(depth-1, 0)
		case mask[i] == ' ' && depth == 0:
			return len(mask) - len(strings.TrimLeft(mask[i:], " ")) // include any comments
		}
	}
	if depth > 0 {
		return -1
	}
	return len(mask)
}

// repairAddress removes comments, stray spaces and separators, and a trailing dot from an address, and corrects
// its quoting. mask is the result of maskQuoted for it.
func repairAddress(address, mask string) string {
	var b strings.Builder
	mask = strings.TrimRight(mask, ",; ")
	for i := len(mask) - len(strings.TrimLeft(mask, ",; ")); i < len(mask); {
		if mask[i] != ' ' {
			b.WriteByte(address[i])
			i++
			continue
		}
		next := len(mask) - len(strings.TrimLeft(mask[i:], " "))
		if !strings.ContainsAny(mask[i-1:i]+mask[next:next+1], "@.") {
			b.WriteByte(' ') // two words are not an address
		}
		i = next
	}
	address = b.String()
	if _, err := mail.ParseAddress(address); err == nil {
		return address
	}
	if !strings.Contains(mask, "@") && strings.Contains(address, "@") { // the whole address is quoted
		address = strings.TrimSuffix(strings.TrimPrefix(address, `"`), `"`)
	}
	at := strings.LastIndexByte(address, '@')
	if at < 0 {
		return address
	}
	local := address[:at]
	domain := strings.TrimSuffix(address[at:], ".")
	if local == "" || (strings.ContainsAny(local, `@\:[]`) && !strings.ContainsAny(local, `",; `)) {
		local = `"` + local + `"`
	}
	return local + domain
}
