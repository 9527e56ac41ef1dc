package header

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"quorumta/internal/textutil"
)

// Parameter is a name=text parameter of a field such as Content-Type.
type Parameter struct {
	// Name is lowercased but not decoded: "filename*0*" is one segment of a file name (RFC 2231).
	Name string
	Text string
	// start and end are its offsets in the field value.
	start, end int
}

// SplitMode selects where a parameter ends. Mail clients differ on this point if a field is malformed.
type SplitMode uint8

const (
	// SplitWords also ends a parameter at a closing quote, at a comment, and where the next parameter seems to
	// start. It reads filename=a b=c.exe as two parameters.
	SplitWords SplitMode = iota
	// SplitSemicolons ends a parameter only at a semicolon. It reads filename=a b=c.exe as one parameter.
	SplitSemicolons
)

// ParseParameters parses a value such as that of Content-Type into its lowercased first token and its parameters.
// Like mail clients, it tolerates comments, missing semicolons or quotes, and duplicates.
func ParseParameters(value string) (first string, list []Parameter) {
	return SplitWords.ParseParameters(value)
}

// ParseParameters is like the function ParseParameters, but ends parameters according to s. SplitSemicolons lists a quoted
// parameter once for each text that mail clients derive from it. Parsing takes linear time.
func (s SplitMode) ParseParameters(value string) (first string, list []Parameter) {
	start := 0
	stops := "; \t"
	whitespace := " \t"
	if s == SplitWords {
		start = skipSeparators(value, 0)
		stops = "; \t\r\n("
		whitespace = " \t\r\n"
	}
	at := skipUntil(value, start, stops)
	first = strings.ToLower(value[start:at])
	for at < len(value) {
		var p Parameter
		p.Name, p.start, at = s.parseName(value, at)
		if at == len(value) || value[at] != '=' {
			continue // a word that is not a parameter
		}
		at = len(value) - len(strings.TrimLeft(value[at+1:], whitespace))
		var others []string
		if strings.HasPrefix(value[at:], `"`) {
			p.Text, others, p.end = s.parseQuoted(value, at)
		} else {
			p.Text, p.end = s.parseUnquoted(value, at)
		}
		list = append(list, p)
		at = p.end
		for _, p.Text = range others {
			list = append(list, p)
		}
	}
	return first, list
}

// parseName returns the next lowercased parameter name, its offset, and the offset at which "=" must follow.
func (s SplitMode) parseName(value string, at int) (name string, start, next int) {
	if s == SplitWords {
		start = skipSeparators(value, at)
		end := skipUntil(value, start, "=; \t\r\n")
		return strings.ToLower(value[start:end]), start, skipWhitespace(value, end)
	}
	if value[at] == ';' {
		at++
	}
	next = skipUntil(value, at, "=;")
	name = strings.ToLower(strings.TrimSpace(value[at:next]))
	return name[strings.LastIndexAny(name, " \t)")+1:], at, next
}

// parseUnquoted returns an unquoted parameter value, which may contain spaces, and its end offset.
func (s SplitMode) parseUnquoted(value string, at int) (text string, end int) {
	if s == SplitSemicolons {
		end = skipUntil(value, at, ";")
		text = strings.TrimSpace(value[at:end])
		if i := strings.IndexByte(text, '('); i > 0 && strings.HasSuffix(text, ")") { // a comment
			text = strings.TrimSpace(text[:i])
		}
		return text, end
	}
	// The value ends before a semicolon, a comment, or a word that starts another parameter ("name=").
	for word := at; ; {
		end = skipUntil(value, word, "; \t\r\n")
		word = skipWhitespace(value, end)
		stop := skipUntil(value, word, "=; \t\r\n")
		if word == len(value) || value[word] == ';' || value[word] == '(' || (stop > word && strings.HasPrefix(value[stop:], "=")) {
			return value[at:end], end
		}
	}
}

// parseQuoted returns a quoted parameter value, the other texts that mail clients derive from it, and its end
// offset.
func (s SplitMode) parseQuoted(value string, at int) (text string, others []string, end int) {
	var b strings.Builder
	for end = at + 1; end < len(value) && value[end] != '"'; end++ {
		if value[end] == '\\' && end+1 < len(value) {
			end++
		}
		b.WriteByte(value[end])
	}
	text = b.String()
	inside := value[at+1 : end]
	end = min(end+1, len(value))
	if s == SplitWords {
		return text, nil, end
	}
	// Some clients treat a backslash literally. That matters only if the result has a file name extension.
	if literal, _, _ := strings.Cut(inside, `"`); inside != text && FileExtension(literal) != "" {
		others = append(others, literal)
	}
	semicolon := skipUntil(value, end, ";")
	if after := strings.TrimSpace(value[end:semicolon]); after != "" && after[0] != '(' {
		others = append(others, text+strings.ReplaceAll(after, `"`, ""))
	}
	return text, others, semicolon
}

// skipUntil returns the offset of the next byte that is in stops, or len(s).
func skipUntil(s string, at int, stops string) int {
	for at < len(s) && strings.IndexByte(stops, s[at]) < 0 {
		at++
	}
	return at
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

// skipWhitespace returns the offset after any white space.
func skipWhitespace(s string, at int) int {
	for at < len(s) && strings.IndexByte(" \t\r\n", s[at]) >= 0 {
		at++
	}
	return at
}

// downgradeParameters converts a parameterized value to ASCII, encoding non-ASCII parameters according to RFC
// 2231.
func downgradeParameters(value string) string {
	_, list := ParseParameters(value)
	byName := map[string][]Parameter{}
	needsEncoding := map[string]bool{}
	for _, p := range list {
		name := parseSegment(p).name
		byName[name] = append(byName[name], p)
		needsEncoding[name] = needsEncoding[name] || !textutil.IsASCII(p.Text)
	}
	var b strings.Builder
	at := 0
	for _, p := range list {
		switch name := parseSegment(p).name; {
		case !needsEncoding[name]:
			b.WriteString(replaceNonASCII(value[at:p.end]))
		case p == byName[name][0]:
			b.WriteString(replaceNonASCII(value[at:p.start]) + encodeParameter(replaceNonASCII(name), ParameterValue(byName[name], name)))
		default: // This segment was written with the first, so drop its separator too.
			b.WriteString(replaceNonASCII(strings.TrimRight(value[at:p.start], "; \t\r\n")))
		}
		at = p.end
	}
	b.WriteString(replaceNonASCII(value[at:]))
	return b.String()
}

// encodeParameter encodes a non-ASCII parameter, in segments if it is long (RFC 2231, section 4.1).
func encodeParameter(name, text string) string {
	const maxLen = 60
	charset := "utf-8''"
	if !utf8.ValidString(text) {
		charset = "unknown-8bit''"
	}
	pieces := []string{charset}
	for i := range len(text) {
		last := &pieces[len(pieces)-1]
		if len(*last) >= maxLen {
			pieces = append(pieces, "")
			last = &pieces[len(pieces)-1]
		}
		if c := text[i]; c < utf8.RuneSelf && ((isLiteralInQWord(c) && strings.IndexByte(" */", c) < 0) || c == '.' || c == '_') {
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

// replaceNonASCII replaces each non-ASCII byte with "?".
func replaceNonASCII(s string) string {
	if textutil.IsASCII(s) {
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
