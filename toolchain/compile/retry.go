// Package compile compiles a configuration into the routers, transports, retry rules and policies of smtp and
// delivery, and warns about likely errors in it. The node uses it at startup and on reload, as do
// the commands that explain rules.
//
// Directories and Logins hold resources across reloads. Their Open methods change nothing until Activate is
// called.
package compile

import (
	"errors"
	"fmt"
	"time"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/config/value"
	"quorumta/delivery/retry"
)

// Retry compiles the retry rules of f. Invalid steps and error patterns are strict.ConfigErrors.
func Retry(f *config.File) (*retry.Rules, error) {
	var rules []retry.Rule
	var errs strict.ConfigErrors
	report := func(path string, err error) {
		if found, ok := errors.AsType[strict.ConfigErrors](f.ErrorAt(path, err.Error())); ok {
			errs = append(errs, found...)
		}
	}
	for i, r := range f.Retry {
		path := fmt.Sprintf("retry[%d]", i)
		c, err := f.Env().Condition(r.If)
		if err != nil {
			return nil, fmt.Errorf("retry rule %s: %w", r.Name, err)
		}
		rule := retry.Rule{Name: r.Name, If: c, Warnings: DelayWarnings(r.WarnAfter)}
		for j, text := range r.Steps {
			step, err := retry.ParseStep(text)
			if err != nil {
				report(fmt.Sprintf("%s.steps[%d]", path, j), err)
			}
			rule.Steps = append(rule.Steps, step)
		}
		for j, text := range r.Errors {
			p, err := retry.ParsePattern(text)
			if err != nil {
				report(fmt.Sprintf("%s.errors[%d]", path, j), err)
			}
			rule.Errors = append(rule.Errors, p)
		}
		rules = append(rules, rule)
	}
	if len(errs) > 0 {
		return nil, errs
	}
	l := f.RetryLimits
	return retry.New(rules, retry.Options{
		MaxInterval: time.Duration(l.Interval), FailureTTL: time.Duration(l.Retention),
		AnySender: !l.PerSender, TryAfterCutoff: !l.DelayAfterCutoff, PerMessage: l.PerMessage,
	})
}

// DelayWarnings converts the message ages at which delay warnings are sent. It preserves nil, which means unset.
func DelayWarnings(ages []value.Duration) retry.Warnings {
	if ages == nil {
		return nil
	}
	w := make(retry.Warnings, 0, len(ages))
	for _, d := range ages {
		w = append(w, time.Duration(d))
	}
	return w
}
