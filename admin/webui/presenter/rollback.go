package presenter

import (
	"time"

	"quorumta/admin/api"
)

// rolledBackConfig returns the number of the configuration under which a failure occurred, if a setting can cause
// that kind of failure and no node runs that configuration since its rollback. Otherwise it returns 0. s and
// failed may be nil.
func rolledBackConfig(s *api.Status, kind string, failed *api.Time) uint64 {
	if s == nil || failed == nil || !isLocalKind(kind) && kind != "auth_failed" && kind != "tls" && kind != "tls_required" {
		return 0
	}
	return s.RolledBackAt(failed.Time)
}

// rollbackShown is how long the overview and the cluster page mention that a configuration on trial was rolled back.
const rollbackShown = 24 * time.Hour

// trialIssues describes the configuration on trial, or its recent rollback. s may be nil.
func trialIssues(c Clock, s *api.Status) []Issue {
	if s == nil || s.Unconfirmed == nil {
		return nil
	}
	u := s.Unconfirmed
	trial, pending := s.Trial()
	if !pending {
		if c.Now.Sub(u.Until.Time) > rollbackShown {
			return nil
		}
		return []Issue{{
			Class: "deferred", Title: Of("Configuration ", Count(u.Number), " was rolled back"), Text: Of(": ", Reported(u.RollbackReason), "."),
			Advice: Of("The nodes run the previous configuration. Correct the change before you push it again."), Link: Of(TextLink("/cluster", "View cluster")),
		}}
	}
	t := Issue{Class: "held", Title: Of("Configuration ", Count(u.Number), " is on trial"), Text: Of(" until ", c.At(u.Until.Time)), Link: Of(TextLink("/cluster", "View cluster"))}
	t.Advice = Of("Unless an administrator confirms it, on the configuration page or with quorumta cluster config confirm, it is then rolled back.")
	if trial.By != "" {
		t.Text = Of(t.Text, ", pushed by ", Untrusted(trial.By))
	}
	if trial.Changes != "" {
		t.Text = Of(t.Text, ". Changes: ", Reported(trial.Changes))
	}
	t.Text = Of(t.Text, ".")
	return []Issue{t}
}

// retryAdvice returns the next step for mail that last failed under a configuration that has been rolled back.
func retryAdvice(number uint64) Line {
	return Of("This failure dates from configuration ", Count(number), ", which has been rolled back. Retry the queued mail now, or wait for its next attempt.")
}
