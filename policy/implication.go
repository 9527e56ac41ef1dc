package policy

import (
	"slices"
	"strings"

	"cel.dev/cel-go/common/operators"
)

// maxCombinations limits the cases into which && is expanded. Beyond it a term is ignored, which only proves less.
const maxCombinations = 256

// assumption describes one of the cases in which a condition is true. All of its premises hold.
type assumption []premise

// premise is the result of one test. If variable is set, the test is true because that has a value in member.
type premise struct {
	test     *Analysis
	isTrue   bool
	variable string
	member   setMember
	// isPlain is the result of isPlainName for the member's text.
	isPlain bool
}

// Implies reports whether other is certain to be true, or to fail, for all mail for which a is true. It assumes that
// a variable or a lookup has the same value in both. A result of false proves nothing.
func (a *Analysis) Implies(other *Analysis) bool {
	return a.Text == other.Text || a.decides(other, Always)
}

// Excludes is like Implies, but reports whether other is certain not to be true.
func (a *Analysis) Excludes(other *Analysis) bool {
	return a.decides(other, Never) || other.decides(a, Never)
}

// decides reports whether other has the wanted result in each case in which a is true.
func (a *Analysis) decides(other *Analysis, wanted Truth) bool {
	for _, c := range a.assumptions() {
		if other.Eval(c.decide) != wanted {
			return false
		}
	}
	return true
}

// assumptions returns cases of which at least one holds whenever a is true.
func (a *Analysis) assumptions() []assumption {
	if a.cachedAssumptions == nil {
		a.cachedAssumptions = a.expand(true)
	}
	return a.cachedAssumptions
}

// expand returns cases of which at least one holds whenever a has the given result.
func (a *Analysis) expand(result bool) (cases []assumption) {
	switch {
	case a.Text == "true" || a.Text == "false":
		if (a.Text == "true") == result {
			return []assumption{nil}
		}
		return nil
	case a.operator == "":
		return a.expandTest(result)
	case a.operator == operators.LogicalNot:
		return a.terms[0].expand(!result)
	// A true || or a false && needs only one term with that result.
	case (a.operator == operators.LogicalOr) == result:
		for _, term := range a.terms {
			cases = append(cases, term.expand(result)...)
		}
		return cases
	}
	// Otherwise all terms have that result. Dropping or not expanding a term only makes the cases less specific.
	cases = []assumption{nil}
	for _, term := range a.terms {
		termCases := term.expand(result)
		isTooMany := len(cases) > 1 && len(termCases) > 1 && len(cases)*len(termCases) > maxCombinations
		if isTooMany && term.operator != "" {
			continue
		}
		if isTooMany {
			termCases = []assumption{{{test: term, isTrue: result}}}
		}
		cases = combineAssumptions(cases, termCases)
	}
	return cases
}

// combineAssumptions returns each of the cases a together with each of b.
func combineAssumptions(a, b []assumption) (cases []assumption) {
	for _, first := range a {
		for _, second := range b {
			cases = append(cases, slices.Concat(first, second))
		}
	}
	return cases
}

// expandTest implements expand for a test, with one case for each part of its set.
func (a *Analysis) expandTest(result bool) (cases []assumption) {
	if !result || a.set == nil || len(a.set.members) == 0 {
		return []assumption{{{test: a, isTrue: result}}}
	}
	for _, m := range a.set.members {
		c := assumption{{a, true, a.set.variable, m, isPlainName(m.text)}}
		// A known address also determines its domain and local part.
		if local, domain, ok := strings.CutLast(m.text, "@"); ok && local != "" && !m.isSuffix && isWholeAddress(a.set.variable) {
			c = append(c, premise{a, true, a.set.variable + ".domain", setMember{text: domain}, isPlainName(domain)})
			if isPlainName(local) {
				c = append(c, premise{a, true, a.set.variable + ".local", setMember{text: local}, true})
			}
		}
		cases = append(cases, c)
	}
	return cases
}

// decide returns the result of a test in this case.
func (c assumption) decide(test *Analysis) Truth {
	for i := range c {
		if result := c[i].decide(test); result != Unknown {
			return result
		}
	}
	return Unknown
}

// decide returns the result of a test if the premise holds.
func (p *premise) decide(test *Analysis) Truth {
	premiseSet := p.test.set
	testSet := test.set
	switch {
	case p.test.Text == test.Text:
		return truthOf(p.isTrue)
	case testSet == nil:
		if p.variable == "rcpt.domain" && p.isPlain && !p.member.isSuffix {
			return test.EvalSite(&SiteInput{Domain: p.member.text}, "rcpt.domain")
		}
	case !p.isTrue:
		// If test implies the premise's test, which is false, then test is false too.
		if premiseSet != nil && test.decides(p.test, Always) {
			return Never
		}
	case testSet.variable == "client.login" && premiseSet != nil && premiseSet.variable == testSet.variable:
		return p.decideLogin(testSet)
	case testSet.variable == p.variable:
		return testSet.has(p.member, p.isPlain)
	}
	return Unknown
}

// decideLogin implements decide for two tests of client.login. An account can have several names, so one name rules
// out only that the client is anonymous. A file is taken to list accounts.
func (p *premise) decideLogin(set *valueSet) Truth {
	isAccount := p.test.set.isFile || p.member.text != ""
	switch {
	case isAccount && len(set.texts) == 1 && set.texts[""]:
		return Never
	case p.variable == "":
		return Unknown
	}
	if result := set.has(p.member, p.isPlain); result == Always || !isAccount {
		return result
	}
	return Unknown
}

// FirstMatch holds the conditions of a list in which the first matching entry applies. It indexes them by their
// literals, so that a long list of entries for different values is checked in linear time.
type FirstMatch struct {
	conditions []*Analysis
	// byKey holds the numbers of the conditions that only an assumption with one of their keys can prove.
	byKey map[indexKey][]int
	// unindexed holds the numbers of the others.
	unindexed []int
}

// indexKey is a value or a suffix of a variable or, without a variable, the text of a test.
type indexKey struct{ variable, text string }

// Add appends the condition of an entry. Entries are numbered from 0, and one with a nil condition hides nothing.
func (l *FirstMatch) Add(condition *Analysis) {
	number := len(l.conditions)
	l.conditions = append(l.conditions, condition)
	if condition == nil || condition.IsFalse() {
		return
	}
	keys := l.keysOf(condition)
	if keys == nil {
		l.unindexed = append(l.unindexed, number)
	}
	if l.byKey == nil {
		l.byKey = map[indexKey][]int{}
	}
	for _, key := range keys {
		l.byKey[key] = append(l.byKey[key], number)
	}
}

// keysOf returns keys of which an assumption needs one to prove a condition, or nil if there is no such need.
func (l *FirstMatch) keysOf(a *Analysis) (keys []indexKey) {
	switch a.operator {
	case "":
		return testKeys(a)
	case operators.LogicalOr:
		for _, term := range a.terms {
			more := l.keysOf(term)
			if more == nil {
				return nil
			}
			keys = append(keys, more...)
		}
	case operators.LogicalAnd: // the rarest key selects best
		for _, term := range a.terms {
			if own := l.keysOf(term); own != nil && (keys == nil || len(l.byKey[own[0]]) < len(l.byKey[keys[0]])) {
				keys = own
			}
		}
	}
	return keys
}

// testKeys implements keysOf for a test.
func testKeys(a *Analysis) (keys []indexKey) {
	switch s := a.set; {
	case a.Text == "true", s == nil && a.Uses("rcpt.domain") && a.UsesOnly("rcpt.domain", "lists"):
		return nil
	case s == nil || s.isFile:
	case len(s.members) == 0 || s.networks != nil || s.names != nil:
		return nil
	default:
		for _, m := range s.members {
			keys = append(keys, indexKey{s.variable, m.text})
		}
	}
	return append(keys, indexKey{text: a.Text})
}

// Find returns the first entry whose condition is implied by the given one, and for which hides is true. It returns -1
// if there is none, or if the condition has been turned off.
func (l *FirstMatch) Find(condition *Analysis, hides func(entry int) bool) int {
	cases := condition.assumptions()
	if len(cases) == 0 {
		return -1
	}
	candidates := slices.Clone(l.unindexed)
	for _, p := range cases[0] {
		candidates = append(candidates, l.byKey[indexKey{text: p.test.Text}]...)
		for i := range len(p.member.text) + 1 {
			if i == 0 || strings.HasPrefix(p.member.text[i:], ".") {
				candidates = append(candidates, l.byKey[indexKey{p.variable, p.member.text[i:]}]...)
			}
		}
	}
	slices.Sort(candidates)
	for _, entry := range slices.Compact(candidates) {
		if condition.Implies(l.conditions[entry]) && hides(entry) {
			return entry
		}
	}
	return -1
}
