package header

import (
	"fmt"
	"regexp"
	"strings"
)

// HasAnyName reports whether the field has one of the names, ignoring case. A trailing * matches any suffix.
func (f Field) HasAnyName(names []string) bool {
	name := f.Name()
	for _, n := range names {
		prefix, isWildcard := strings.CutSuffix(n, "*")
		if name != "" && (strings.EqualFold(n, name) || (isWildcard && len(name) >= len(prefix) && strings.EqualFold(name[:len(prefix)], prefix))) {
			return true
		}
	}
	return false
}

// CompilePattern compiles a regular expression between slashes, such as "/^Received: .*[.]inside[.]example/". It is
// matched case-insensitively against an unfolded "Name: value". ok is false if text is a plain name instead.
func CompilePattern(text string) (p *regexp.Regexp, ok bool, err error) {
	if len(text) < 2 || text[0] != '/' || text[len(text)-1] != '/' {
		return nil, false, nil
	}
	p, err = regexp.Compile("(?i)" + text[1:len(text)-1])
	if err != nil {
		return nil, true, fmt.Errorf("%s is not a valid regular expression: %w", text, err)
	}
	return p, true, nil
}

// FieldMatcher returns a predicate for the fields that match one of the names (see HasAnyName) or patterns (see CompilePattern).
// An invalid pattern matches nothing, so callers must validate patterns first.
func FieldMatcher(namesOrPatterns []string) func(Field) bool {
	var names []string
	var patterns []*regexp.Regexp
	for _, c := range namesOrPatterns {
		switch p, ok, _ := CompilePattern(c); {
		case p != nil:
			patterns = append(patterns, p)
		case !ok:
			names = append(names, c)
		}
	}
	return func(f Field) bool {
		if f.HasAnyName(names) {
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
