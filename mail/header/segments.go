package header

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// ParameterVariant is one value that a mail client might derive from a parameter.
type ParameterVariant struct {
	// Raw is the concatenated text of the parameter's segments.
	Raw string
	// Text is Raw with the encoding of RFC 2231 removed. It is still in Charset, which is "" if none is declared.
	Text, Charset string
}

// ParameterValue returns the value of the first parameter with the given name, joining and decoding RFC 2231
// segments. It returns "" if there is none.
func ParameterValue(list []Parameter, name string) string {
	plain, extended, numbered := findSegments(list, name)
	if len(plain) > 0 {
		return plain[0].text
	}
	return joinSegments(sortSegments(append(extended, numbered...))).Text
}

// ParameterVariants returns every value that mail clients might use for the named parameter, since they differ on
// duplicates and missing segments. RFC 2231 values come first, because plain ones may be only fallbacks.
func ParameterVariants(list []Parameter, name string) []ParameterVariant {
	plain, extended, numbered := findSegments(list, name)
	var variants []ParameterVariant
	for _, s := range extended {
		variants = append(variants, joinSegments([]segment{s}))
	}
	if len(numbered) > 0 {
		first := sortSegments(numbered)
		variants = append(variants, joinSegments(first))
		slices.Reverse(numbered)
		if last := sortSegments(numbered); !slices.Equal(first, last) {
			variants = append(variants, joinSegments(last))
		}
		if consecutive := segmentsBeforeGap(first); len(consecutive) < len(first) {
			variants = append(variants, joinSegments(consecutive))
		}
	}
	for _, s := range plain {
		variants = append(variants, joinSegments([]segment{s}))
	}
	return variants
}

// segment is a parameter whose name has been split at its RFC 2231 suffixes, as in name*1*=text (sections 3
// and 4).
type segment struct {
	name     string
	number   int  // -1 if the parameter is not segmented
	extended bool // the text is percent-encoded
	text     string
}

// parseSegment parses the suffixes of p's name.
func parseSegment(p Parameter) segment {
	s := segment{number: -1, text: p.Text}
	s.name, s.extended = strings.CutSuffix(p.Name, "*")
	if base, number, ok := strings.Cut(s.name, "*"); ok {
		if n, err := strconv.Atoi(number); err == nil && n >= 0 {
			s.name = base
			s.number = n
		}
	}
	return s
}

// findSegments returns the occurrences of the named parameter in the forms name=, name*= and name*1=.
func findSegments(list []Parameter, name string) (plain, extended, numbered []segment) {
	for _, p := range list {
		s := parseSegment(p)
		if s.name != name {
			continue
		}
		switch {
		case s.number >= 0:
			numbered = append(numbered, s)
		case s.extended:
			extended = append(extended, s)
		default:
			plain = append(plain, s)
		}
	}
	return plain, extended, numbered
}

// sortSegments returns a copy of list that is sorted by number. Of duplicates it keeps the first.
func sortSegments(list []segment) []segment {
	list = slices.Clone(list)
	slices.SortStableFunc(list, func(a, b segment) int { return cmp.Compare(a.number, b.number) })
	return slices.CompactFunc(list, func(a, b segment) bool { return a.number == b.number })
}

// segmentsBeforeGap returns the sorted segments before the first missing number.
func segmentsBeforeGap(list []segment) []segment {
	for i := 1; i < len(list); i++ {
		if list[i].number != list[i-1].number+1 {
			return list[:i]
		}
	}
	return list
}

// joinSegments decodes and concatenates sorted segments. If the first is extended, it names the charset, as in
// utf-8'en'a%20b.
func joinSegments(list []segment) ParameterVariant {
	var raw, text strings.Builder
	charset := ""
	for i, s := range list {
		raw.WriteString(s.text)
		if s.extended {
			if fields := strings.SplitN(s.text, "'", 3); i == 0 && len(fields) == 3 {
				charset = fields[0]
				s.text = fields[2]
			}
			s.text = DecodePercent(s.text)
		}
		text.WriteString(s.text)
	}
	return ParameterVariant{Raw: raw.String(), Text: text.String(), Charset: charset}
}
