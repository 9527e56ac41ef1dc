package presenter

import (
	"time"

	"quorumta/admin/api"
)

// rolledBackConfig returns the number of the configuration under which a failure occurred, if a setting can cause
// that kind of failure and no node runs that configuration since its rollback. Otherwise it returns 0. s and
// failed may be nil.
func rolledBackConfig(s *api.Status, kind string, failed *api.Time) uint64 {
	if s == nil || failed == nil || (!isLocalKind(kind) && kind != "auth_failed" && kind != "tls" && kind != "tls_required") {
		return 0
	}
	return s.RolledBackAt(failed.Time)
}

// rollbackDisplayTime is how long the overview and the cluster page mention that a configuration on trial was rolled back.
const rollbackDisplayTime = 24 * time.Hour

// unconfirmedPushIssues describes the configuration on trial, or its recent rollback. s may be nil.
func unconfirmedPushIssues(c Clock, s *api.Status) []Issue {
	if s == nil || s.Unconfirmed == nil {
		return nil
	}
	u := s.Unconfirmed
	trial, pending := s.UnconfirmedConfiguration()
	if !pending {
		if c.Now.Sub(u.Until.Time) > rollbackDisplayTime {
			return nil
		}
		return []Issue{{
			Class: "deferred", Title: NewLine("Configuration ", FormatCount(u.Number), " was rolled back"),
			Text:   NewLine(": ", DiagnosticText(u.RollbackReason), "."),
			Advice: NewLine("The nodes run the previous configuration. Correct the change before you push it again."),
			Link:   NewLine(TextLink("/config", "View configuration")),
		}}
	}
	issue := Issue{
		Class: "held", Title: NewLine("Configuration ", FormatCount(u.Number), " is awaiting confirmation"),
		Text: NewLine(" until ", c.At(u.Until.Time)), Link: NewLine(TextLink("/config", "Confirm or roll back…")),
	}
	issue.Advice = NewLine("Unless an admin confirms it by then, it is rolled back.")
	if trial.By != "" {
		issue.Text = NewLine(issue.Text, ", pushed by ", Untrusted(trial.By))
	}
	if trial.Changes != "" {
		issue.Text = NewLine(issue.Text, ". Changes: ", DiagnosticText(trial.Changes))
	}
	issue.Text = NewLine(issue.Text, ".")
	return []Issue{issue}
}

// retryAdvice returns the next step for mail that last failed under a configuration that has been rolled back.
func retryAdvice(number uint64) Line {
	return NewLine("This failure dates from configuration ", FormatCount(number),
		", which has been rolled back. Retry the queued mail now, or wait for its next attempt.")
}
