package table

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// rules is a table whose lines are evaluated in order, and may be grouped by if … endif.
type rules []rule

type rule struct {
	matcher
	// negated negates the match.
	negated bool
	source  string
	line    int
	text    []valuePart
	literal string // the value, if it needs no expansion
	// end is the index after the matching endif for an if, and otherwise 0.
	end int
}

// matcher is a regular expression or a network.
type matcher interface {
	// match reports whether key matches. If the pattern has groups, it also returns the submatches, with the
	// whole match at index 0.
	match(key string) (groups []string, ok bool)
	groups() int
}

// valuePart is a part of a value: literal text, or a reference to a capture group.
type valuePart struct {
	text  string
	group int
}

// hasConditions reports whether a file of networks has an if or a negated line.
func hasConditions(text []byte) bool {
	for at := 0; at < len(text); {
		var l []byte
		l, at = readLine(text, at)
		if len(l) > 0 && (l[0] == '!' || (len(l) > 3 && strings.EqualFold(string(l[:3]), "if "))) {
			return true
		}
	}
	return false
}

// parseRules parses a file of ordered rules, using compile to build each matcher. If singleLine is true, each line
// is an entry, even if it starts with white space.
func parseRules(text []byte, singleLine bool, errs *errorCollector, compile func(pattern, flags string) (matcher, error)) rules {
	var rs rules
	var open []int
	number := 1
	counted := 0
	for at := 0; ; {
		begin, entry, after, ok := nextEntry(text, at, singleLine)
		if !ok {
			break
		}
		number += bytes.Count(text[counted:begin], []byte("\n"))
		at = after
		counted = begin
		if singleLine {
			entry = bytes.TrimLeft(entry, " \t")
		}
		if isComment(entry) {
			continue
		}
		l := string(entry)
		if strings.EqualFold(l, "endif") {
			if len(open) == 0 {
				errs.addSkipped(number, entry, errUnmatchedEndif)
				continue
			}
			rs[open[len(open)-1]].end = len(rs)
			open = open[:len(open)-1]
			continue
		}
		r, err := parseRule(l, compile)
		if err != nil {
			errs.addSkipped(number, entry, err)
			if r.end == 0 {
				continue
			}
			r.matcher = neverMatcher{}
			r.negated = false // the block of an invalid if never applies
		}
		r.line = number
		if r.end > 0 {
			open = append(open, len(rs))
		}
		rs = append(rs, r)
	}
	for _, i := range open {
		rs[i].end = len(rs)
		errs.addSkipped(rs[i].line, []byte("if "), errUnmatchedIf)
	}
	return rs
}

var (
	errUnmatchedEndif = errors.New("\"endif\" has no matching \"if\"")
	errUnmatchedIf    = errors.New("\"if\" has no matching \"endif\", so it applies to the rest of the file")
)

// neverMatcher matches no key.
type neverMatcher struct{}

func (neverMatcher) match(string) (groups []string, ok bool) { return nil, false }

func (neverMatcher) groups() int { return 0 }

// parseRule parses one line. For an if, it sets end to a nonzero placeholder.
func parseRule(l string, compile func(pattern, flags string) (matcher, error)) (r rule, err error) {
	if l[0] == ' ' || l[0] == '\t' {
		return r, errOrphanContinuation
	}
	if len(l) > 3 && strings.EqualFold(l[:2], "if") && (l[2] == ' ' || l[2] == '\t') {
		r.end = 1
		l = strings.TrimLeft(l[3:], " \t")
	}
	if rest, ok := strings.CutPrefix(l, "!"); ok {
		r.negated = true
		l = strings.TrimLeft(rest, " \t")
	}
	pattern, flags, text, err := cutPattern(l)
	if err != nil {
		return r, err
	}
	r.source = pattern
	r.matcher, err = compile(pattern, flags)
	if err != nil {
		return r, err
	}
	switch {
	case r.end > 0 && text != "":
		return r, errors.New("unexpected text after the pattern of an \"if\" line: do not indent the lines between if and endif")
	case r.end > 0:
		return r, nil
	}
	if r.matcher.groups() == 0 && strings.IndexByte(text, '$') < 0 {
		r.literal = text
		return r, nil
	}
	r.text, err = parseReplacement(text, r.matcher.groups(), r.negated)
	return r, err
}

// cutPattern splits a line into its pattern, flags and value. A network has no delimiters.
func cutPattern(l string) (pattern, flags, text string, err error) {
	if l == "" {
		return "", "", "", errors.New("the pattern is missing")
	}
	c := l[0]
	if (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == ':' || c == '[' {
		pattern, text, _ = strings.Cut(strings.ReplaceAll(l, "\t", " "), " ")
		return pattern, "", stripComment(strings.TrimSpace(text)), nil
	}
	for i := 1; i < len(l); i++ {
		switch l[i] {
		case '\\':
			i++
		case c:
			pattern = l[1:i]
			end := strings.IndexAny(l[i+1:], " \t")
			if end < 0 {
				return pattern, l[i+1:], "", nil
			}
			return pattern, l[i+1:][:end], strings.TrimSpace(l[i+1:][end:]), nil
		}
	}
	if c != '/' && c != '!' {
		return "", "", "", errors.New("the pattern has no delimiters: enclose it in slashes, as in /pattern/ value")
	}
	return "", "", "", fmt.Errorf("the pattern has no closing delimiter %q", c)
}

// parseReplacement splits a value at its group references $1, ${1} or $(1). $$ is a literal $.
func parseReplacement(text string, groups int, negated bool) (all []valuePart, err error) {
	plain := ""
	for text != "" {
		before, rest, found := strings.Cut(text, "$")
		plain += before
		if !found {
			break
		}
		text = rest
		if strings.HasPrefix(rest, "$") {
			plain = plain + "$"
			text = rest[1:]
			continue
		}
		name := rest[:len(rest)-len(strings.TrimLeft(rest, "0123456789"))]
		text = rest[len(name):]
		if len(rest) > 0 && (rest[0] == '{' || rest[0] == '(') {
			closing := map[byte]string{'{': "}", '(': ")"}[rest[0]]
			name, text, _ = strings.Cut(rest[1:], closing)
		}
		group, err := strconv.Atoi(name)
		switch {
		case err != nil || group < 1:
			return nil, errors.New("$ in the result must be followed by a group number, as in $1 or ${1}; write $$ for a literal dollar sign")
		case negated:
			return nil, errors.New("a negated pattern captures no groups, so $" + name + " cannot be used")
		case group > groups:
			return nil, fmt.Errorf("$%s refers to a group that does not exist: the pattern has %d groups", name, groups)
		}
		all = append(all, valuePart{text: plain}, valuePart{group: group})
		plain = ""
	}
	return append(all, valuePart{text: plain}), nil
}

func (rs rules) size() int { return len(rs) }

// lookUp implements content. It matches only the key as given, without fallback keys.
func (rs rules) lookUp(q Query) (Result, bool) {
	for i := 0; i < len(rs); {
		r := &rs[i]
		groups, ok := r.match(q.Key)
		switch {
		case ok == r.negated && r.end > 0:
			i = r.end
		case ok == r.negated || r.end > 0:
			i++
		default:
			a := Result{Text: r.literal}
			if r.text != nil {
				a.Text = expandReplacement(r.text, groups, q.Mark)
			}
			if q.skips(a.Text) {
				i++
				continue
			}
			if q.Explain {
				a.Key = r.source
				a.Line = r.line
			}
			return a, true
		}
	}
	return Result{}, false
}

// contains reports whether key is in the set. The first matching line decides, and one with ! excludes the
// key, as in Postfix's lists.
func (rs rules) contains(key string) bool {
	r := rs.firstMatch(key)
	return r != nil && !r.negated
}

// firstMatch returns the rule that decides whether a set contains key, or nil.
func (rs rules) firstMatch(key string) *rule {
	for i := 0; i < len(rs); {
		r := &rs[i]
		_, matches := r.match(key)
		switch {
		case r.end > 0 && matches == r.negated:
			i = r.end
		case r.end == 0 && matches:
			return r
		default:
			i++
		}
	}
	return nil
}

// expandReplacement builds a value from its pieces and the submatches, applying mark to each submatch if it is
// not nil.
func expandReplacement(text []valuePart, groups []string, mark func(string) string) string {
	var b strings.Builder
	for _, p := range text {
		switch {
		case p.group == 0:
			b.WriteString(p.text)
		case mark != nil:
			b.WriteString(mark(groups[p.group]))
		default:
			b.WriteString(groups[p.group])
		}
	}
	return b.String()
}
