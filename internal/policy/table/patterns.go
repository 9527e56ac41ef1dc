package table

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"strings"
)

// parsePatterns reads a file of patterns.
func parsePatterns(text []byte, wrong *faults) content {
	return parseRules(text, false, wrong, compile)
}

// pattern is a regular expression.
type pattern struct{ *regexp.Regexp }

func (p pattern) groups() int { return p.NumSubexp() }

func (p pattern) match(key string) (groups []string, ok bool) {
	if p.NumSubexp() == 0 {
		return nil, p.MatchString(key)
	}
	groups = p.FindStringSubmatch(key)
	return groups, groups != nil
}

// compile makes a pattern with the flags of regexp_table(5) and pcre_table(5): capitals
// make no difference unless i stands there.
func compile(source, flags string) (matcher, error) {
	fold, dot, lines, lazy, begin := true, true, false, false, false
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
		case 'E', 'X': // as it is here anyway
		default:
			return nil, fmt.Errorf("unsupported pattern flag %c: the supported flags are i, m, s, U, A and E", f)
		}
	}
	set := ""
	for _, f := range []struct {
		on   bool
		name string
	}{{fold, "i"}, {dot, "s"}, {lines, "m"}, {lazy, "U"}} {
		if f.on {
			set += f.name
		}
	}
	if begin {
		source = `\A(?:` + source + `)`
	}
	if set != "" {
		source = "(?" + set + ")" + source
	}
	re, err := regexp.Compile(source)
	var wrong *syntax.Error
	if !errors.As(err, &wrong) {
		return pattern{re}, err
	}
	what := fmt.Sprintf("invalid regular expression: %s: %s", wrong.Code, wrong.Expr)
	if strings.HasPrefix(wrong.Expr, "(?") || wrong.Code == syntax.ErrInvalidEscape {
		what += "; lookahead, lookbehind and backreferences are not supported: add a separate rule above this one, or enclose it in if /…/ and endif"
	}
	return nil, errors.New(what)
}
