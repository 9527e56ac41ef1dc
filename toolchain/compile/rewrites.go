package compile

import (
	"fmt"
	"slices"

	"quorumta/config"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/rewrite"
)

// Rewrites compiles the address rewrite rules of f.
func Rewrites(f *config.File) (rewrite.Rules, error) {
	var all rewrite.Rules
	for _, r := range f.Rewrites {
		rule := rewrite.Rule{Name: r.Name, Places: rewrite.ParsePlaces(r.In), IncludesDisplayName: r.Whole, Repeat: r.Repeat, Stop: r.Stop}
		if len(r.Transports) > 0 { // transport-specific rules do not apply to inbound mail
			rule.Transports = r.Transports
			rule.Places = rule.Places &^ rewrite.SMTP
			if !slices.Contains(r.In, "envelope_to") {
				rule.Places &^= rewrite.EnvelopeTo
			}
		}
		var err error
		rule.If, err = f.Env().AddressCondition(r.If)
		if err != nil {
			return nil, fmt.Errorf("rewrite rule %s: %w", r.Name, err)
		}
		if r.To != "" {
			rule.To, err = f.Env().AddressText(r.To)
			if err != nil {
				return nil, fmt.Errorf("rewrite rule %s: %w", r.Name, err)
			}
		}
		all = append(all, rule)
	}
	return all, nil
}

// HeaderEdits compiles header_edits.
func HeaderEdits(f *config.File) (all rewrite.Edits, err error) {
	for _, e := range f.HeaderEdits {
		edit := rewrite.Edit{Name: e.Name, Action: rewrite.Action(e.Action), Text: e.Text}
		if len(e.Transports) > 0 {
			edit.Transports = e.Transports
		}
		edit.If, err = f.Env().Condition(e.If, e.VariableGroups()...)
		for i := 0; err == nil && i < len(e.Match); i++ {
			var p rewrite.Pattern
			p, err = rewrite.ParsePattern(e.Match[i])
			edit.Match = append(edit.Match, p)
		}
		if err != nil {
			return nil, fmt.Errorf("header edit %s: %w", e.Name, err)
		}
		all = append(all, edit)
	}
	return all, nil
}

// recipientRewriter returns a function that rewrites recipients during routing, or nil if no rule
// applies to recipients. Its results may need SMTPUTF8, which the transport handles.
func recipientRewriter(all rewrite.Rules) func(*policy.Input, mail.Address) (mail.Address, []string, error) {
	if !all.AppliesTo(rewrite.EnvelopeTo) {
		return nil
	}
	return func(f *policy.Input, a mail.Address) (mail.Address, []string, error) {
		steps, err := all.Rewrite(f, a, rewrite.EnvelopeTo, true)
		if err != nil {
			return a, nil, err
		}
		var by []string
		for _, step := range steps {
			if step.Address != a {
				by = append(by, step.Rule)
			}
			a = step.Address
		}
		return a, by, nil
	}
}
