package postfix

import (
	"slices"
	"strings"

	"quorumta/migrate"
)

// timeValue returns a time parameter with its unit, or its default if it is invalid.
func (c *conversion) timeValue(name string) string {
	text := strings.TrimSpace(c.main.value(name))
	if !c.main.isValid(name) {
		text = parameterDefaults[name]
	}
	if numberPattern.MatchString(text) {
		text += parameterDefaults[name][len(parameterDefaults[name])-1:]
	}
	return text
}

// convertRetries converts the backoff times and queue lifetimes.
func (c *conversion) convertRetries() {
	for _, name := range []string{"minimal_backoff_time", "maximal_backoff_time", "maximal_queue_lifetime", "bounce_queue_lifetime"} {
		c.reportConverted(name, "retry")
	}
	first := c.timeValue("minimal_backoff_time")
	longest := c.timeValue("maximal_backoff_time")
	lifetime := c.timeValue("maximal_queue_lifetime")
	rows := []migrate.Mapping{}
	// Postfix limits the lifetime of bounces to that of other mail.
	if reports := c.timeValue("bounce_queue_lifetime"); isShorter(reports, lifetime) {
		rows = append(rows, migrate.Mapping{}.With("name", "reports").With("if", `sender.address == ""`).WithRetrySteps(retrySteps(first, longest, reports)...))
	}
	rows = append(rows, migrate.Mapping{}.With("name", "default").WithRetrySteps(retrySteps(first, longest, lifetime)...))
	c.result.Sections = c.result.Sections.With("retry", rows)
}

// convertBounces converts the settings for bounces, delay warnings and notices to the postmaster.
func (c *conversion) convertBounces() {
	m := c.main
	warnings := []string{}
	if warn := c.timeValue("delay_warning_time"); strings.Trim(warn, "0smhdw") != "" {
		warn, _ = migrate.RetryTime(warn) // no mail is retried for longer
		warnings = append(warnings, warn)
	}
	c.reportConverted("delay_warning_time", "dsn.warn_after")
	dsn := migrate.Mapping{{Name: "warn_after", Value: warnings}}.With("return", "full")
	if len(warnings) > 0 { // Postfix also warns the senders of bulk mail
		dsn = dsn.With("warn_if", migrate.Always().Text)
	}
	if c.isSet("bounce_size_limit") && m.isValid("bounce_size_limit") && m.value("bounce_size_limit") != "0" {
		dsn = dsn.With("max_body", m.value("bounce_size_limit"))
		c.reportConverted("bounce_size_limit", "dsn.max_body")
	}
	classes := splitList(strings.ToLower(m.value("notify_classes")))
	if !slices.Contains(classes, "2bounce") && !slices.Contains(classes, "bounce") {
		dsn = dsn.With("double_bounce", "discard")
	}
	if slices.ContainsFunc(classes, func(class string) bool {
		return !slices.Contains([]string{"2bounce", "resource", "software", "data"}, class)
	}) {
		c.report(m, "notify_classes", migrate.Rerouted, "the postmaster gets only undeliverable bounces, and no other notices; see dsn.copy_to and the alerts")
	}
	c.reportConverted("notify_classes", "converted to dsn.double_bounce; failures of the server itself raise alerts")
	c.result.Sections = c.result.Sections.With("dsn", dsn.With("return_edited", true))
}

// retrySteps returns a schedule that retries at the interval first until longest has elapsed, and then at the
// interval longest until lifetime has elapsed.
func retrySteps(first, longest, lifetime string) []string {
	if !isShorter(first, longest) || !isShorter(longest, lifetime) {
		return []string{"F " + lifetime + " " + first}
	}
	return []string{"F " + longest + " " + first, "F " + lifetime + " " + longest}
}

// isShorter compares two results of timeValue.
func isShorter(a, b string) bool {
	_, first := migrate.RetryTime(a)
	_, second := migrate.RetryTime(b)
	return first < second
}
