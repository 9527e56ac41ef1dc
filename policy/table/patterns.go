package table

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"strings"
)

// parsePatterns parses a file of regular expressions.
func parsePatterns(text []byte, errs *errorCollector) content {
	return parseRules(text, false, errs, compilePattern)
}

// pattern is a regular expression.
type pattern struct{ *regexp.Regexp }

func (p pattern) groups() int { return p.NumSubexp() }

// match implements matcher.
func (p pattern) match(key string) (groups []string, ok bool) {
	if p.NumSubexp() == 0 {
		return nil, p.MatchString(key)
	}
	groups = p.FindStringSubmatch(key)
	return groups, groups != nil
}

// compilePattern compiles a pattern with the flags of regexp_table(5) and pcre_table(5). Matching ignores case
// unless the flag i is given.
func compilePattern(source, flags string) (matcher, error) {
	fold := true
	dot := true
	lines := false
	lazy := false
	begin := false
	for _, f := range flags {
		switch f {
		case 'i':
			fold = !fold
		case 's':
			dot = !dot
		case 'm':
			lines = !lines
		case 'U':
			lazy = !lazy
		case 'A':
			begin = !begin
		case 'E', 'X': // already the behavior here
		default:
			return nil, fmt.Errorf("unsupported pattern flag %q: the supported flags are i, m, s, U, A and E", f)
		}
	}
	var set strings.Builder
	for _, f := range []struct {
		on   bool
		name string
	}{{fold, "i"}, {dot, "s"}, {lines, "m"}, {lazy, "U"}} {
		if f.on {
			set.WriteString(f.name)
		}
	}
	if begin {
		source = `\A(?:` + source + `)`
	}
	if set.String() != "" {
		source = "(?" + set.String() + ")" + source
	}
	re, err := regexp.Compile(source)
	errs, ok := errors.AsType[*syntax.Error](err)
	if !ok {
		return pattern{re}, err
	}
	message := fmt.Sprintf("invalid regular expression: %s: %s", errs.Code, errs.Expr)
	if strings.HasPrefix(errs.Expr, "(?") || errs.Code == syntax.ErrInvalidEscape {
		message += "; lookahead, lookbehind and backreferences are not supported: add a separate rule above this one, or enclose it in if /…/ and endif"
	}
	return nil, errors.New(message)
}
