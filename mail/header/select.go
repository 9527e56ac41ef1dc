package header

import (
	"fmt"
	"regexp"
	"strings"
)

// Among reports whether the field has one of the names, in any case. A name that ends in a
// * is all that begin so.
func (f Field) Among(names []string) bool {
	name := f.Name()
	for _, n := range names {
		start, any := strings.CutSuffix(n, "*")
		if name != "" && (strings.EqualFold(n, name) || any && len(name) >= len(start) && strings.EqualFold(name[:len(start)], start)) {
			return true
		}
	}
	return false
}

// Pattern is a regular expression between slashes, "/^Received: .*[.]inside[.]example/", for
// whole fields: "Name: value" in one line, in any case. ok is false for what is no pattern,
// but a name.
func Pattern(text string) (p *regexp.Regexp, ok bool, err error) {
	if len(text) < 2 || text[0] != '/' || text[len(text)-1] != '/' {
		return nil, false, nil
	}
	if p, err = regexp.Compile("(?i)" + text[1:len(text)-1]); err != nil {
		return nil, true, fmt.Errorf("%s is not a valid regular expression: %w", text, err)
	}
	return p, true, nil
}

// Select finds the fields that are named, as Among does, or fit a pattern. A pattern that
// cannot be read fits none: who writes one down checks it before.
func Select(chosen []string) func(Field) bool {
	var names []string
	var patterns []*regexp.Regexp
	for _, c := range chosen {
		switch p, ok, _ := Pattern(c); {
		case p != nil:
			patterns = append(patterns, p)
		case !ok:
			names = append(names, c)
		}
	}
	return func(f Field) bool {
		if f.Among(names) {
			return true
		}
		if len(patterns) == 0 || f.Name() == "" {
			return false
		}
		line := f.Name() + ": " + f.Text()
		for _, p := range patterns {
			if p.MatchString(line) {
				return true
			}
		}
		return false
	}
}
