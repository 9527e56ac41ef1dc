package header

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Parameter is a name=text parameter of a field such as Content-Type.
type Parameter struct {
	// Name is lowercased but not decoded: "filename*0*" is one segment of a file name (RFC 2231).
	Name string
	Text string
	// start and end are its offsets in the field value.
	start, end int
}

// Parameters parses a value such as that of Content-Type into its lowercased first token and its parameters.
// Like mail clients, it tolerates comments, missing semicolons or quotes, and duplicates.
func Parameters(value string) (first string, list []Parameter) {
	at := skipSeparators(value, 0)
	end := at
	for end < len(value) && strings.IndexByte(" \t\r\n;(", value[end]) < 0 {
		end++
	}
	first = strings.ToLower(value[at:end])
	for at = skipSeparators(value, end); at < len(value); at = skipSeparators(value, at) {
		p := Parameter{start: at}
		for at < len(value) && strings.IndexByte("=; \t\r\n", value[at]) < 0 {
			at++
		}
		p.Name = strings.ToLower(value[p.start:at])
		if at = skipWhite(value, at); at == len(value) || value[at] != '=' {
			continue // a word that is not a parameter
		}
		at = skipWhite(value, at+1)
		p.Text, p.end = parameterText(value, at)
		list, at = append(list, p), p.end
	}
	return first, list
}

// ParameterOf returns the value of the first parameter with the given name, joining and decoding RFC 2231
// segments. It returns "" if there is none.
func ParameterOf(list []Parameter, name string) string {
	var pieces []Parameter
	for _, p := range list {
		switch base, _, inPieces := strings.Cut(p.Name, "*"); {
		case base != name:
		case !inPieces:
			return p.Text
		default:
			pieces = append(pieces, p)
		}
	}
	return joinSegments(pieces)
}

// joinSegments sorts, decodes and concatenates a parameter's segments, such as "name*1*" (RFC 2231, sections 3
// and 4).
func joinSegments(pieces []Parameter) string {
	number := func(p Parameter) int {
		n, _ := strconv.Atoi(strings.Trim(p.Name[strings.IndexByte(p.Name, '*'):], "*"))
		return n
	}
	slices.SortStableFunc(pieces, func(a, b Parameter) int { return cmp.Compare(number(a), number(b)) })
	var b strings.Builder
	for i, p := range pieces {
		text := p.Text
		if strings.HasSuffix(p.Name, "*") {
			if parts := strings.SplitN(text, "'", 3); i == 0 && len(parts) == 3 {
				text = parts[2]
			}
			if plain, err := url.PathUnescape(text); err == nil {
				text = plain
			}
		}
		b.WriteString(text)
	}
	return b.String()
}

// skipSeparators returns the offset after any white space, separators and comments.
func skipSeparators(s string, at int) int {
	for at < len(s) {
		switch {
		case strings.IndexByte(" \t\r\n;,", s[at]) >= 0:
			at++
		case s[at] == '(':
			at = skipComment(s, at)
		default:
			return at
		}
	}
	return at
}

// skipWhite returns the offset after any white space.
func skipWhite(s string, at int) int {
	for at < len(s) && strings.IndexByte(" \t\r\n", s[at]) >= 0 {
		at++
	}
	return at
}

// parameterText parses a parameter value and returns it with its end offset. An unquoted value may contain
// spaces, and ends at a semicolon, a comment or the next parameter.
func parameterText(s string, at int) (text string, end int) {
	if at < len(s) && s[at] == '"' {
		end = skipQuoted(s, at, '"')
		text = strings.TrimSuffix(s[at+1:end], `"`)
		if strings.IndexByte(text, '\\') < 0 {
			return text, end
		}
		var b strings.Builder
		for i := 0; i < len(text); i++ {
			if text[i] == '\\' && i+1 < len(text) {
				i++
			}
			b.WriteByte(text[i])
		}
		return b.String(), end
	}
	for end = at; end < len(s) && s[end] != ';'; end++ {
		if strings.IndexByte(" \t\r\n", s[end]) < 0 {
			continue
		}
		rest := strings.TrimLeft(s[end:], " \t\r\n")
		if i := strings.IndexAny(rest, "=; \t\r\n"); strings.HasPrefix(rest, "(") || i > 0 && rest[i] == '=' {
			break
		}
	}
	text = strings.TrimRight(s[at:end], " \t\r\n")
	return text, at + len(text)
}

// parametersASCII converts a parameterized value to ASCII, encoding non-ASCII parameters according to RFC
// 2231.
func parametersASCII(value string) string {
	_, list := Parameters(value)
	var b strings.Builder
	done, at := map[string]bool{}, 0
	for _, p := range list {
		b.WriteString(toASCII(value[at:p.start]))
		at = p.end
		base, _, _ := strings.Cut(p.Name, "*")
		all := slices.DeleteFunc(slices.Clone(list), func(q Parameter) bool { other, _, _ := strings.Cut(q.Name, "*"); return other != base })
		if !slices.ContainsFunc(all, func(q Parameter) bool { return !isASCII(q.Text) }) {
			b.WriteString(toASCII(value[p.start:p.end]))
			continue
		}
		if !done[base] {
			done[base] = true
			b.WriteString(encodeParameter(toASCII(base), ParameterOf(all, base)))
			continue
		}
		// This segment was written with the first, so drop its separator too.
		before := strings.TrimRight(b.String(), "; \t\r\n")
		b.Reset()
		b.WriteString(before)
	}
	b.WriteString(toASCII(value[at:]))
	return b.String()
}

// encodeParameter encodes a non-ASCII parameter, in segments if it is long (RFC 2231, section 4.1).
func encodeParameter(name, text string) string {
	const most = 60
	charset := "utf-8''"
	if !utf8.ValidString(text) {
		charset = "unknown-8bit''"
	}
	pieces := []string{charset}
	for i := range len(text) {
		last := &pieces[len(pieces)-1]
		if len(*last) >= most {
			pieces = append(pieces, "")
			last = &pieces[len(pieces)-1]
		}
		if c := text[i]; c < utf8.RuneSelf && (plainInWord(c) && strings.IndexByte(" */", c) < 0 || c == '.' || c == '_') {
			*last += string(rune(c))
		} else {
			*last += fmt.Sprintf("%%%02X", c)
		}
	}
	if len(pieces) == 1 {
		return name + "*=" + pieces[0]
	}
	for i := range pieces {
		pieces[i] = fmt.Sprintf("%s*%d*=%s", name, i, pieces[i])
	}
	return strings.Join(pieces, "; ")
}

// toASCII replaces each non-ASCII byte with "?".
func toASCII(s string) string {
	if isASCII(s) {
		return s
	}
	b := []byte(s)
	for i, c := range b {
		if c >= utf8.RuneSelf {
			b[i] = '?'
		}
	}
	return string(b)
}
