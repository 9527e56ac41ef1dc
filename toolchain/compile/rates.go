package compile

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/config/value"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/table"
	"quorumta/smtp/rules"
	"quorumta/toolchain/lint"
)

// Rates compiles the inbound rate limits of f.
func Rates(f *config.File, counters rules.RateCounters, open *rules.ConnectionCounter) (*rules.RateTable, error) {
	namesApplication := func(r value.Rule) bool { return r.Application != "" && !r.DryRun }
	t := &rules.RateTable{
		Counters: counters, OpenConnections: open, Applications: f.ApplicationSet(),
		NamedByRcpt: slices.ContainsFunc(f.Policy.RCPT, namesApplication), NamedByContent: slices.ContainsFunc(f.Policy.Content, namesApplication),
	}
	analyzer := f.Env().NewAnalyzer()
	for i := range f.Rates {
		r, err := compileRate(f.Env(), &f.Rates[i])
		if err != nil {
			return nil, fmt.Errorf("rate limit %s: %w", f.Rates[i].Name, err)
		}
		r.ByApplication = dependsOnApplication(analyzer, &f.Rates[i])
		t.Rates = append(t.Rates, r)
	}
	return t, nil
}

// dependsOnApplication reports whether a rate limit counts differently once a rule has named the application.
func dependsOnApplication(z *policy.Analyzer, r *value.Rate) bool {
	expressions := []*policy.Analysis{z.Analyze(r.If), z.Analyze(r.Per)}
	for _, l := range r.Limits() {
		expressions = append(expressions, z.AnalyzeTemplate(l.Text)...)
	}
	return slices.ContainsFunc(expressions, func(a *policy.Analysis) bool { return a.Uses("message.application") })
}

// compileRate compiles one rate limit.
func compileRate(env *policy.Env, r *value.Rate) (x rules.Rate, err error) {
	groups := config.RateVariableGroups(r)
	x = rules.Rate{Name: r.Name, Verdict: policy.Verdict(r.Action), Reply: mail.Reply(r.Reply), DryRun: r.DryRun, SkipOnError: r.OnError == "skip"}
	x.If, err = env.Condition(r.If, groups...)
	if err != nil {
		return x, err
	}
	x.Key, err = config.RateKey(env, r)
	if err != nil {
		return x, fmt.Errorf(`invalid "per" setting: %w`, err)
	}
	for _, l := range r.Limits() {
		text, err := env.Template(l.Text, groups...)
		if err != nil {
			return x, fmt.Errorf("%s: %w", l.Key, err)
		}
		of := func(f *policy.Input) (rules.RateBound, error) {
			rendered, err := text.Eval(f)
			if err != nil {
				return rules.RateBound{}, err
			}
			b, err := l.Parse(rendered)
			if !text.IsConstant() { // a constant has been reported by config.File.Warnings
				err = cmp.Or(err, l.CheckWhole(rendered))
			}
			return rules.RateBound(b), err
		}
		if text.IsConstant() {
			bound, err := of(nil)
			of = func(*policy.Input) (rules.RateBound, error) { return bound, err }
		}
		x.Limits = append(x.Limits, rules.RateLimit{Quantity: rules.Quantity(l.Key), BoundFor: of})
	}
	if strings.Contains(r.Reply.Text, "${") {
		x.ReplyText, err = env.Template(r.Reply.Text, groups...)
		if err != nil {
			return x, fmt.Errorf("reply: %w", err)
		}
	}
	return x, nil
}

// splitLookupTemplate returns the only expression of a template and the text around it, if the expression takes a
// table's value unchanged.
func splitLookupTemplate(template string) (before string, call policy.LookupCall, after string, ok bool) {
	sources := policy.TemplateExpressions(template)
	if len(sources) != 1 {
		return "", call, "", false
	}
	before, after, _ = strings.Cut(template, "${"+sources[0]+"}")
	call, ok = policy.ParseLookupCall(sources[0])
	return before, call, after, ok
}

// maxCachedValues limits the valid values of one table that are checked only once.
const maxCachedValues = 1000

// unusableLimits returns defects for table values that rate limits cannot use.
func (v *tableReview) unusableLimits() (out []strict.Finding) {
	f := v.file
	for i := range f.Rates {
		r := &f.Rates[i]
		for _, l := range r.Limits() {
			before, call, after, ok := splitLookupTemplate(l.Text)
			if !ok {
				continue
			}
			check := func(text string) error {
				_, err := l.Parse(before + text + after)
				err = cmp.Or(err, l.CheckWhole(before+text+after))
				if err != nil {
					return fmt.Errorf("rate limit %s cannot use this value: %w", r.Name, err)
				}
				return nil
			}
			if err := check(call.Default); call.Default != "" && err != nil {
				out = append(out, f.DefectAt(fmt.Sprintf("rates[%d].%s", i, l.Key), err.Error(), call.Default))
			}
			out = append(out, v.invalidValues(call.Table, fmt.Sprintf("limit %q %#v", r.Name, l), check)...)
		}
	}
	return out
}

// invalidValues returns a defect for each value of the named local table for which check fails. criteria must describe
// all settings that check depends on.
func (v *tableReview) invalidValues(name, criteria string, check func(text string) error) (out []strict.Finding) {
	type key struct{ criteria string }
	index := slices.IndexFunc(v.file.Lookups, func(l config.Lookup) bool { return l.Name == name })
	find := func(t table.Table) []table.LineError { return findInvalidValues(t, check) }
	for path, problems := range table.Derive(v.Lookup(name), key{criteria}, find) {
		for _, p := range problems {
			out = append(out, lint.TableFinding(v.file, index, path, p))
		}
	}
	return out
}

// findInvalidValues returns the values for which check fails.
func findInvalidValues(t table.Table, check func(text string) error) (found []table.LineError) {
	valid := map[string]bool{} // a large table usually has few distinct values
	for a := range table.Values(t) {
		if valid[a.Text] {
			continue
		}
		if err := check(a.Text); err != nil {
			found = append(found, table.LineError{Line: a.Line, Message: err.Error(), Entry: a.Key + " " + a.Text, Harmful: true})
		} else if len(valid) < maxCachedValues {
			valid[a.Text] = true
		}
	}
	return found
}
