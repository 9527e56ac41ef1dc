package compile

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/policy"
	"quorumta/smtp/rules"
)

// unusableActions returns defects for the table values that policy rules take as their verdict, but that are not
// valid actions.
func (v *tableReview) unusableActions() (out []strict.Finding) {
	f := v.file
	filter := &config.Router{Name: policy.FilterVar}
	if i := slices.IndexFunc(f.Routers, func(r config.Router) bool { return r.Name == filter.Name }); i >= 0 {
		filter = &f.Routers[i]
	}
	checkFilter, filterCriteria := nextHopChecker(f, filter)
	var conditions []string
	checked := map[string]bool{}
	for _, r := range slices.Concat(f.Policy.Connect, f.Policy.RCPT, f.Policy.Content) {
		conditions = append(conditions, r.If, r.Verdict)
		for _, name := range f.Env().ResultTables(r.Verdict) {
			if checked[name] {
				continue
			}
			checked[name] = true
			tested := v.testedValues(name, conditions)
			criteria := fmt.Sprintf("action %q %q %s", r.Name, tested, filterCriteria)
			out = append(out, v.invalidValues(name, criteria, func(text string) error {
				if policy.IsPlainRejection(text) || tested.match(text) {
					return nil
				}
				return checkAction(r.Name, text, checkFilter)
			})...)
		}
	}
	return out
}

// checkAction returns an error unless the named rule can act on text. checkFilter validates the next hop of FILTER.
func checkAction(rule, text string, checkFilter func(string) error) error {
	text = strings.TrimSpace(text)
	if text == "" || text[0] == '#' {
		return errors.New("this entry has no action, so policy rule " + rule +
			" does nothing with the mail; add one, such as REJECT, or DUNNO for an exception")
	}
	action, err := policy.ParseAction(text)
	if err == nil {
		err = rules.CheckAction(&action)
	}
	if err != nil {
		return fmt.Errorf("policy rule %s cannot use this entry: %w", rule, err)
	}
	return checkFilter(action.NextHop)
}

// quotedTexts are the string literals of the expressions that use a table.
type quotedTexts []string

// testedValues returns the literals of those expressions that use a table.
func (v *tableReview) testedValues(table string, expressions []string) (quoted quotedTexts) {
	for _, expr := range expressions {
		if a := v.analyzer.Analyze(expr); a.Uses("lookups." + table) {
			quoted = append(quoted, a.Literals...)
		}
	}
	return slices.DeleteFunc(quoted, func(text string) bool { return text == "" })
}

// match reports whether one of the texts is the start of a value. Such a value has a meaning of its own, and probably
// never becomes an action or a next hop.
func (q quotedTexts) match(value string) bool {
	word, _, _ := strings.Cut(value, " ")
	transport, _, _ := strings.Cut(word, ":")
	return slices.ContainsFunc(q, func(text string) bool {
		return strings.EqualFold(text, value) || strings.EqualFold(text, word) || strings.EqualFold(strings.TrimSuffix(text, ":"), transport)
	})
}
