package lint

import (
	"slices"
	"time"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/delivery/retry"
)

// checkSchedules checks the settings for retries, delay warnings and frozen mail.
func (c *settingChecker) checkSchedules() {
	defaults := config.Defaults()
	for i := range c.Retry {
		c.checkRetryRule(entryPath("retry", i), &c.Retry[i])
	}
	if limits := c.RetryLimits; limits.PerMessage {
		c.warnIgnored("retry_limits",
			`with "per_message: true", which already tries every message; remove it`, settingKey{"delay_after_cutoff", !limits.DelayAfterCutoff})
	}
	if c.DSN.WarnAfter != nil && len(c.DSN.WarnAfter) == 0 && allSatisfy(c.Retry, func(r value.Retry) bool { return len(r.WarnAfter) == 0 }) {
		c.warnIgnored("dsn", `because dsn.warn_after is empty; list an age there, such as [4h]`, settingKey{"warn_if", c.DSN.WarnIf != defaults.DSN.WarnIf})
	}
	if len(c.DSN.WarnAfter) > 0 && !slices.Equal(c.DSN.WarnAfter, defaults.DSN.WarnAfter) && c.expiresBefore(c.DSN.WarnAfter[0]) {
		c.addWarning("dsn.warn_after", `no delay warning is sent, because every retry rule gives up earlier; list a lower age, or extend the rules' "steps"`)
	}
	f := c.Freeze
	if c.DSN.DoubleBounce != "freeze" {
		c.warnIgnored("freeze", `unless dsn.double_bounce is "freeze"; set that, or remove this key`,
			settingKey{"ignore_bounce_errors_after", f.IgnoreBounceErrorsAfter != defaults.Freeze.IgnoreBounceErrorsAfter})
	}
	if f.TimeoutFrozenAfter > 0 {
		c.warnIgnored("freeze",
			`because frozen mail expires first; make it shorter than "timeout_frozen_after"`, settingKey{"auto_thaw", f.AutoThaw > f.TimeoutFrozenAfter})
	}
}

// parseSteps returns the steps of a retry rule.
func parseSteps(r *value.Retry) (steps []retry.Step) {
	for _, text := range r.Steps {
		if step, err := retry.ParseStep(text); err == nil { // validation reports the error
			steps = append(steps, step)
		}
	}
	return steps
}

// lastCutoff returns how long a retry rule keeps failing mail.
func lastCutoff(r *value.Retry) time.Duration {
	steps := parseSteps(r)
	if len(steps) == 0 {
		return 0
	}
	return steps[len(steps)-1].Cutoff
}

// expiresBefore reports whether all failing mail has bounced at an age.
func (c *settingChecker) expiresBefore(age value.Duration) bool {
	for i := range c.Retry {
		r := &c.Retry[i]
		if len(r.WarnAfter) > 0 || lastCutoff(r) >= time.Duration(age) {
			return false
		}
		if c.analyze(r.If).IsTrue() && coversErrors(r.Errors, nil) {
			return true
		}
	}
	return false // the built-in schedule applies to the remaining mail
}

// checkRetryRule checks the times of one retry rule.
func (c *settingChecker) checkRetryRule(path string, r *value.Retry) {
	if len(r.WarnAfter) > 0 && time.Duration(r.WarnAfter[0]) > lastCutoff(r) {
		c.addWarning(path+".warn_after", `retry rule %s sends no delay warning, because it gives up earlier; list a lower age, or extend "steps"`, r.Name)
	}
	limit := time.Duration(c.RetryLimits.Interval)
	if limit < time.Duration(config.Defaults().RetryLimits.Interval) {
		return // a lower limit is meant to shorten the steps
	}
	for i, step := range parseSteps(r) {
		if step.Interval > limit {
			c.addWarning(entryPath(path+".steps", i), "retry rule %s still retries every 24 hours, the longest possible interval; write 24h or less", r.Name)
			return
		}
	}
}
