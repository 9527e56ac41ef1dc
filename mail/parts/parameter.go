package parts

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"quorumta/mail/encoded"
)

// parameter is one of a field such as Content-Type: name=text, or a piece of it, as
// name*1*=text (RFC 2231, section 3).
type parameter struct {
	name  string
	piece int // -1 for a whole one
	coded bool
	text  string
}

type parameterList []parameter

// parameters reads such a field as programs do that people read mail with, which take much
// that mime.ParseMediaType does not: blanks and encoded words without quotes, parameters that
// stand there twice, or without a semicolon before them. The first word is in lower case. A
// parameter that programs read in several ways is there in each.
func parameters(text string) (first string, list parameterList) {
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
		values, rest = valuesOf(strings.TrimLeft(rest[i+1:], " \t"))
		for _, value := range values {
			list = append(list, newParameter(name, value))
		}
	}
	return first, list
}

// valuesOf are the ways to read the value at the beginning of a text, and what follows the next
// semicolon.
func valuesOf(text string) (values []string, rest string) {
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
		if plain, _, _ := strings.Cut(inside, `"`); extension(plain) != "" { // where a backslash is one
			values = append(values, plain)
		}
	}
	behind, rest, _ := strings.Cut(text[min(i+1, len(text)):], ";")
	if behind = strings.TrimSpace(behind); behind != "" && behind[0] != '(' {
		values = append(values, values[0]+strings.ReplaceAll(behind, `"`, ""))
	}
	return values, rest
}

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

// get is the first value of a name as it is written, "" if there is none.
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

// names are the values of a name, decoded in all the ways that programs do. Those with a
// character set come first: others may stand for them where that is not understood.
func (l parameterList) names(name string) []string {
	var pieces parameterList
	var coded, plain []string
	for _, p := range l {
		switch {
		case p.name != name:
		case p.piece >= 0:
			pieces = append(pieces, p)
		case p.coded:
			coded = append(coded, decoded(parameterList{p})...)
		default:
			plain = append(plain, decoded(parameterList{p})...)
		}
	}
	if len(pieces) > 0 {
		first, last := pieces.inOrder(false), pieces.inOrder(true)
		coded = append(coded, decoded(first)...)
		if !slices.Equal(first, last) {
			coded = append(coded, decoded(last)...)
		}
		if whole := first.whole(); len(whole) < len(first) {
			coded = append(coded, decoded(whole)...)
		}
	}
	return append(coded, plain...)
}

// inOrder are the pieces by their numbers, each once: the first of a number, or the last.
func (l parameterList) inOrder(last bool) parameterList {
	l = slices.Clone(l)
	if last {
		slices.Reverse(l)
	}
	slices.SortStableFunc(l, func(a, b parameter) int { return cmp.Compare(a.piece, b.piece) })
	return slices.CompactFunc(l, func(a, b parameter) bool { return a.piece == b.piece })
}

// whole are the pieces up to one that is missing.
func (l parameterList) whole() parameterList {
	for i := 1; i < len(l); i++ {
		if l[i].piece != l[i-1].piece+1 {
			return l[:i]
		}
	}
	return l
}

// joined is the text of pieces.
func (l parameterList) joined() string {
	var b strings.Builder
	for _, p := range l {
		b.WriteString(p.text)
	}
	return b.String()
}

// decoded is the text of a parameter in pieces, the first of which names its character set
// if it is coded: utf-8'en'a%20b. Others may have encoded words or escapes, which are not
// allowed there, and common: they are decoded by some programs.
func decoded(pieces parameterList) []string {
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
