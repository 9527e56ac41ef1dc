package rules

import (
	"fmt"

	"quorumta/internal/config"
	"quorumta/internal/policy"
	"quorumta/internal/policy/rewrite"
	"quorumta/mail"
)

// Rewrites compiles the address rewrite rules of f.
func Rewrites(f *config.File) (rewrite.Rules, error) {
	var all rewrite.Rules
	for _, r := range f.Rewrites {
		rule := rewrite.Rule{Name: r.Name, In: rewrite.ParsePlaces(r.In), Whole: r.Whole, Repeat: r.Repeat, Stop: r.Stop}
		if len(r.Transports) > 0 { // transport-specific rules do not apply to inbound mail
			rule.Transports, rule.In = r.Transports, rule.In&^(rewrite.EnvelopeTo|rewrite.SMTP)
		}
		var err error
		if rule.If, err = f.Env().AddressCondition(r.If); err != nil {
			return nil, fmt.Errorf("rewrite rule %s: %w", r.Name, err)
		}
		if r.To != "" {
			if rule.To, err = f.Env().AddressText(r.To); err != nil {
				return nil, fmt.Errorf("rewrite rule %s: %w", r.Name, err)
			}
		}
		all = append(all, rule)
	}
	return all, nil
}

// recipientRewriter returns a function that rewrites the addresses from alias expansion, or nil if no rule
// applies to recipients. Its results may need SMTPUTF8, which the transport handles.
func recipientRewriter(all rewrite.Rules) func(*policy.Facts, mail.Address) (mail.Address, []string, error) {
	if !all.In(rewrite.EnvelopeTo) {
		return nil
	}
	return func(f *policy.Facts, a mail.Address) (mail.Address, []string, error) {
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
