package rules

import (
	"fmt"
	"strings"

	"quorumta/internal/config"
	"quorumta/internal/config/value"
	"quorumta/internal/policy"
	"quorumta/mail"
	"quorumta/smtp/rates"
)

// Rates compiles the inbound rate limits of f.
func Rates(f *config.File, counters rates.Counters, open *rates.Open) (*rates.Table, error) {
	t := &rates.Table{Counters: counters, Open: open}
	for i := range f.Rates {
		r, err := compileRate(f.Env(), &f.Rates[i])
		if err != nil {
			return nil, fmt.Errorf("rate limit %s: %w", f.Rates[i].Name, err)
		}
		t.Rates = append(t.Rates, r)
	}
	return t, nil
}

// compileRate compiles one rate limit.
func compileRate(env *policy.Env, r *value.Rate) (x rates.Rate, err error) {
	groups := config.RateFacts(r)
	x = rates.Rate{Name: r.Name, Do: policy.Verdict(r.Do), Reply: mail.Reply(r.Reply), Try: r.DryRun, Skip: r.OnError == "skip"}
	if x.If, err = env.Condition(r.If, groups...); err != nil {
		return x, err
	}
	if x.Per, err = config.RateKey(env, r); err != nil {
		return x, fmt.Errorf(`invalid "per" setting: %w`, err)
	}
	for _, l := range r.Limits() {
		text, err := env.Template(l.Text, groups...)
		if err != nil {
			return x, fmt.Errorf("%s: %w", l.Key, err)
		}
		of := func(f *policy.Facts) (rates.Bound, error) {
			said, err := text.Eval(f)
			if err != nil {
				return rates.Bound{}, err
			}
			b, err := l.Parse(said)
			return rates.Bound(b), err
		}
		if text.Constant() {
			bound, err := of(nil)
			of = func(*policy.Facts) (rates.Bound, error) { return bound, err }
		}
		x.Limits = append(x.Limits, rates.Limit{What: rates.What(l.Key), Of: of})
	}
	if strings.Contains(r.Reply.Text, "${") {
		if x.Words, err = env.Template(r.Reply.Text, groups...); err != nil {
			return x, fmt.Errorf("reply: %w", err)
		}
	}
	return x, nil
}
