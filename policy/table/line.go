package table

import (
	"bytes"
	"errors"
	"net/netip"
	"strings"
)

// nextEntry returns the first entry that starts at or after offset, with the offsets of its start and of the text
// after it. Continuation lines are joined unless singleLine is true. ok is false at the end of text. A continuation
// line with no preceding entry is returned with its leading white space.
func nextEntry(text []byte, offset int, singleLine bool) (begin int, entry []byte, nextOffset int, ok bool) {
	for begin = offset; ; begin = nextOffset {
		if begin >= len(text) {
			return begin, nil, begin, false
		}
		entry, nextOffset = readLine(text, begin)
		if !isBlank(entry) {
			break
		}
	}
	for joined := false; !singleLine; joined = true {
		continuation, end := readContinuation(text, nextOffset)
		if continuation == nil {
			break
		}
		if !joined {
			entry = bytes.Clone(entry)
		}
		entry = append(append(entry, ' '), continuation...)
		nextOffset = end
	}
	return begin, entry, nextOffset, true
}

// readContinuation returns the next line that is not blank or a comment, if it starts with white space.
func readContinuation(text []byte, offset int) (line []byte, nextOffset int) {
	for offset < len(text) {
		if c := text[offset]; c != ' ' && c != '\t' && c != '#' && c != '\r' && c != '\n' {
			return nil, offset
		}
		line, nextOffset = readLine(text, offset)
		if !isBlank(line) {
			if line[0] != ' ' && line[0] != '\t' {
				return nil, offset
			}
			return bytes.TrimSpace(line), nextOffset
		}
		offset = nextOffset
	}
	return nil, offset
}

// readLine returns the line at the given offset without trailing white space, and the offset of the next line.
func readLine(text []byte, offset int) (l []byte, nextOffset int) {
	end := bytes.IndexByte(text[offset:], '\n')
	if end < 0 {
		l = text[offset:]
		nextOffset = len(text)
	} else {
		l = text[offset : offset+end]
		nextOffset = offset + end + 1
	}
	return bytes.TrimRight(l, " \t\r"), nextOffset
}

// isBlank reports whether a line is empty or a comment.
func isBlank(l []byte) bool {
	l = bytes.TrimLeft(l, " \t\r")
	return len(l) == 0 || l[0] == '#'
}

var errUnclosedQuote = errors.New("the closing quote is missing")

// splitEntry splits an entry into its key and value. tag is the table's key prefix, if it has one.
func splitEntry(entry []byte, tag string) (key, text []byte, err error) {
	rest := entry
	if entry[0] == '"' {
		inside, after, ok := cutQuoted(entry)
		if !ok {
			return nil, nil, errUnclosedQuote
		}
		if len(after) == 0 || after[0] != '@' {
			return inside, trimSeparator(after), nil
		}
		end := bytes.IndexAny(after, ": \t")
		if end < 0 {
			end = len(after)
		}
		return entry[:len(entry)-len(after)+end], trimSeparator(after[end:]), nil
	}
	end := bytes.IndexAny(rest, " \t")
	if end < 0 {
		end = len(rest)
	}
	word := rest[:end]
	colon := bytes.IndexByte(word, ':')
	if colon < 0 || colonInKey(word, colon, end < len(rest), tag) {
		return word, trimSeparator(rest[end:]), nil
	}
	return word[:colon], trimSeparator(rest[colon:]), nil
}

// trimSeparator returns the value from the text after a key. A colon after white space is part of the value
// unless white space follows it: ":[mail.example]" and ":" are next hops in transport(5), and ":fail:" is an
// alias item.
func trimSeparator(rest []byte) []byte {
	if len(rest) > 0 && rest[0] == ':' {
		return bytes.TrimLeft(rest[1:], " \t")
	}
	rest = bytes.TrimLeft(rest, " \t")
	if len(rest) > 1 && rest[0] == ':' && (rest[1] == ' ' || rest[1] == '\t') {
		return bytes.TrimLeft(rest[1:], " \t")
	}
	return rest
}

// tags lists the key prefixes of Sendmail's access database, in lowercase.
var tags = []string{
	"connect:", "from:", "to:", "spam:", "greetpause:", "clientrate:", "clientconn:", "auth:", "authinfo:",
	"certissuer:", "certsubject:", "tls_clt:", "tls_srv:", "tls_rcpt:", "try_tls:", "srv_features:", "clt_features:", "ipv6:",
}

// colonInKey reports whether a colon in an entry's first word is part of the key, as in a tag, an IPv6 address or a
// host:port followed by a value. colon is its index, hasValue reports that text follows the word, and tag is the
// table's tag.
func colonInKey(word []byte, colon int, hasValue bool, tag string) bool {
	if colon == len(word)-1 {
		return false
	}
	if tag != "" && hasPrefixFold(word, tag) {
		return true
	}
	if hasValue {
		for _, t := range tags {
			if len(t) == colon+1 && hasPrefixFold(word, t) {
				return true
			}
		}
	}
	// [host]:port
	if inside, rest, ok := bytes.Cut(word, []byte("]:")); ok && word[0] == '[' && len(inside) > 1 && len(rest) > 0 {
		return true
	}
	// Two groups can be an IPv6 prefix, such as 2001:db8, if the first has four digits and starts with 2, 3 or f.
	if bytes.Count(word, []byte(":")) > 1 || (hasValue && colon == 4 && bytes.IndexByte([]byte("23fF"), word[0]) >= 0) {
		return isIPv6Prefix(string(bytes.ToLower(word)))
	}
	return hasValue && colon > 0 && bytes.IndexByte(word[:colon], '.') > 0 && bytes.IndexByte(word, '@') < 0 && isPort(word[colon+1:])
}

func hasPrefixFold(word []byte, prefix string) bool {
	return len(word) >= len(prefix) && strings.EqualFold(string(word[:len(prefix)]), prefix)
}

func isPort(digits []byte) bool {
	return len(digits) > 0 && len(digits) <= 5 && len(bytes.Trim(digits, "0123456789")) == 0
}

// isIPv6Prefix reports whether text is an IP address, a network, or the leading groups of an IPv6 address.
func isIPv6Prefix(text string) bool {
	text, _, _ = strings.Cut(text, "/")
	if _, err := netip.ParseAddr(strings.Trim(text, "[]")); err == nil {
		return true
	}
	for group := range strings.SplitSeq(text, ":") {
		if len(group) > 4 || strings.Trim(group, "0123456789abcdef") != "" {
			return false
		}
	}
	return true
}
