package parts

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"quorumta/mail/encoded"
)

// parameter is a MIME parameter, name=text, or one segment of it, such as name*1*=text (RFC 2231, section 3).
type parameter struct {
	name  string
	piece int // segment number, or -1 if not segmented
	coded bool
	text  string
}

type parameterList []parameter

// parseParameters parses a MIME field into its lowercased first token and its parameters. Like mail clients,
// and unlike mime.ParseMediaType, it accepts unquoted spaces and encoded words, duplicates and missing
// semicolons. An ambiguous parameter is listed once per interpretation.
func parseParameters(text string) (first string, list parameterList) {
	text = strings.TrimSpace(text)
	end := strings.IndexAny(text, "; \t")
	if end < 0 {
		return strings.ToLower(text), nil
	}
	first, rest := strings.ToLower(text[:end]), text[end:]
	for rest != "" {
		i := strings.IndexAny(rest, "=;")
		if i < 0 {
			break
		}
		if rest[i] == ';' {
			rest = rest[i+1:]
			continue
		}
		name := strings.ToLower(strings.TrimSpace(rest[:i]))
		name = name[strings.LastIndexAny(name, " \t)")+1:]
		var values []string
		values, rest = parseValues(strings.TrimLeft(rest[i+1:], " \t"))
		for _, value := range values {
			list = append(list, newParameter(name, value))
		}
	}
	return first, list
}

// parseValues returns all interpretations of the value at the start of text, and the text after the next
// semicolon.
func parseValues(text string) (values []string, rest string) {
	if !strings.HasPrefix(text, `"`) {
		value, rest, _ := strings.Cut(text, ";")
		value = strings.TrimSpace(value)
		if i := strings.IndexByte(value, '('); i > 0 && strings.HasSuffix(value, ")") { // a comment
			value = strings.TrimSpace(value[:i])
		}
		return []string{value}, rest
	}
	var b strings.Builder
	i := 1
	for ; i < len(text) && text[i] != '"'; i++ {
		if text[i] == '\\' && i+1 < len(text) {
			i++
		}
		b.WriteByte(text[i])
	}
	values = []string{b.String()}
	if inside := text[1:min(i, len(text))]; len(inside) != b.Len() {
		if plain, _, _ := strings.Cut(inside, `"`); extension(plain) != "" { // for clients that treat a backslash literally
			values = append(values, plain)
		}
	}
	behind, rest, _ := strings.Cut(text[min(i+1, len(text)):], ";")
	if behind = strings.TrimSpace(behind); behind != "" && behind[0] != '(' {
		values = append(values, values[0]+strings.ReplaceAll(behind, `"`, ""))
	}
	return values, rest
}

// newParameter builds a parameter, parsing the RFC 2231 suffixes of its name.
func newParameter(name, text string) parameter {
	p := parameter{piece: -1, text: text}
	name, p.coded = strings.CutSuffix(name, "*")
	if base, number, ok := strings.Cut(name, "*"); ok {
		if n, err := strconv.Atoi(number); err == nil && n >= 0 {
			name, p.piece = base, n
		}
	}
	p.name = name
	return p
}

// get returns the first undecoded value of the named parameter, or "".
func (l parameterList) get(name string) string {
	var pieces parameterList
	for _, p := range l {
		switch {
		case p.name != name:
		case p.piece < 0:
			return p.text
		default:
			pieces = append(pieces, p)
		}
	}
	if len(pieces) == 0 {
		return ""
	}
	return pieces.inOrder(false).joined()
}

// decodedValues returns every way in which mail clients might decode the named parameter. RFC 2231 values come
// first, because plain ones may be only fallbacks.
func (l parameterList) decodedValues(name string) []string {
	var pieces parameterList
	var coded, plain []string
	for _, p := range l {
		switch {
		case p.name != name:
		case p.piece >= 0:
			pieces = append(pieces, p)
		case p.coded:
			coded = append(coded, decodeSegments(parameterList{p})...)
		default:
			plain = append(plain, decodeSegments(parameterList{p})...)
		}
	}
	if len(pieces) > 0 {
		first, last := pieces.inOrder(false), pieces.inOrder(true)
		coded = append(coded, decodeSegments(first)...)
		if !slices.Equal(first, last) {
			coded = append(coded, decodeSegments(last)...)
		}
		if whole := first.untilGap(); len(whole) < len(first) {
			coded = append(coded, decodeSegments(whole)...)
		}
	}
	return append(coded, plain...)
}

// inOrder returns the segments sorted by number. Of duplicates it keeps the first or, if last is set, the
// last.
func (l parameterList) inOrder(last bool) parameterList {
	l = slices.Clone(l)
	if last {
		slices.Reverse(l)
	}
	slices.SortStableFunc(l, func(a, b parameter) int { return cmp.Compare(a.piece, b.piece) })
	return slices.CompactFunc(l, func(a, b parameter) bool { return a.piece == b.piece })
}

// untilGap returns the segments before the first missing number.
func (l parameterList) untilGap() parameterList {
	for i := 1; i < len(l); i++ {
		if l[i].piece != l[i-1].piece+1 {
			return l[:i]
		}
	}
	return l
}

// joined returns the concatenated text of the segments.
func (l parameterList) joined() string {
	var b strings.Builder
	for _, p := range l {
		b.WriteString(p.text)
	}
	return b.String()
}

// decodeSegments returns the possible decodings of a parameter's segments. If the first is encoded, it names
// the charset, as in utf-8'en'a%20b. Encoded words and stray percent escapes are invalid here but common, and
// some mail clients decode them.
func decodeSegments(pieces parameterList) []string {
	charset, first := "", pieces[0].text
	if pieces[0].coded {
		if set, rest, ok := strings.Cut(first, "'"); ok {
			if _, text, ok := strings.Cut(rest, "'"); ok {
				charset, first = set, text
			}
		}
	}
	var b strings.Builder
	for i, p := range pieces {
		if i == 0 {
			p.text = first
		}
		if p.coded {
			p.text = encoded.Percent(p.text)
		}
		b.WriteString(p.text)
	}
	text := encoded.Text(charset, b.String())
	texts := []string{encoded.Words(text)}
	for _, other := range []string{encoded.Joined(text), encoded.Percent(texts[0])} {
		if other != texts[0] {
			texts = append(texts, strings.ToValidUTF8(other, "?"))
		}
	}
	return texts
}
