package compile

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/smtp/rules"
)

// Stage compiles the rules of a policy stage. groups limits the variables that they can use; none means all.
func Stage(f *config.File, entries []value.Rule, groups ...string) ([]rules.Rule, error) {
	all := make([]rules.Rule, 0, len(entries))
	named := rules.NewRestrictions(f.Env(), groups)
	for i := range entries {
		r, err := compileRule(f.Env(), &entries[i], groups)
		if err != nil {
			return nil, fmt.Errorf("policy rule %s: %w", entries[i].Name, err)
		}
		r.Restrictions = named
		all = append(all, r)
	}
	return all, nil
}

// UsesSenderAuth reports whether any policy rule reads an SPF, DKIM or DMARC result.
func UsesSenderAuth(f *config.File) bool {
	return slices.ContainsFunc([]string{"spf.", "dkim.", "dmarc."}, func(name string) bool { return containsText(reflect.ValueOf(f.Policy), name) })
}

// perRecipientNames are the expression names whose values can differ between recipients. Package smtp/rules
// handles variables itself.
var perRecipientNames = []string{"rcpt", "policy_service", "rates"}

// compileRule compiles one policy rule.
func compileRule(env *policy.Env, r *value.Rule, groups []string) (x rules.Rule, err error) {
	x = rules.Rule{
		Name: r.Name, Verdict: policy.Verdict(r.Action), Reply: mail.Reply(r.Reply), DryRun: r.DryRun, SkipOnError: r.OnError == "skip",
		Provisional:  r.Final != nil && !*r.Final,
		PerRecipient: slices.ContainsFunc(perRecipientNames, func(name string) bool { return containsText(reflect.ValueOf(r), name) }),
	}
	x.If, err = env.Condition(r.If, groups...)
	if err != nil {
		return x, err
	}
	if r.Verdict != "" {
		x.VerdictExpr, err = env.Text(r.Verdict, groups...)
		if err != nil {
			return x, fmt.Errorf("verdict: %w", err)
		}
	}
	if strings.Contains(r.Reply.Text, "${") {
		x.ReplyText, err = env.Template(r.Reply.Text, groups...)
		if err != nil {
			return x, fmt.Errorf("reply: %w", err)
		}
	}
	x.Effects, err = compileEffects(env, r, groups)
	return x, err
}

// compileEffects compiles the variables, header changes, redirects, delay and application of a rule.
func compileEffects(env *policy.Env, r *value.Rule, groups []string) (e rules.Effects, err error) {
	e.Remove = r.HeadersRemove
	for _, name := range r.VariableNames() {
		to, err := env.Template(r.Set[name], groups...)
		if err != nil {
			return e, fmt.Errorf("cannot set the variable %s: %w", name, err)
		}
		e.Set = append(e.Set, rules.Assignment{Name: name, Value: to})
	}
	for _, text := range r.HeadersAdd {
		var field rules.HeaderField
		if config.IsLiteralHeader(env, text, groups...) {
			field.Template, err = env.Template(text, groups...)
		} else {
			field.Expression, err = env.Text(text, groups...)
		}
		if err != nil {
			return e, fmt.Errorf("headers_add: %w", err)
		}
		e.Add = append(e.Add, field)
	}
	for _, x := range []struct {
		key, text string
		to        **policy.Template
	}{
		{"redirect", r.Redirect, &e.To}, {"copy", r.Copy, &e.Copy}, {"journal", r.Journal, &e.Journal}, {"delay", r.Delay, &e.Delay},
		{"application", r.Application, &e.Application},
	} {
		if x.text == "" {
			continue
		}
		*x.to, err = env.Template(x.text, groups...)
		if err != nil {
			return e, fmt.Errorf("%s: %w", x.key, err)
		}
	}
	return e, nil
}
