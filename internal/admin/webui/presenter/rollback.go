package presenter

import (
	"slices"
	"time"

	"quorumta/internal/admin/api"
)

// applyDelay is how long after a rollback attempts may still end under the configuration that it replaced.
const applyDelay = 10 * time.Second

// rolledBackConfig returns the number of the configuration under which a failure occurred, if a setting can cause
// that kind of failure and no node runs that configuration since its rollback. Otherwise it returns 0. s and
// failed may be nil.
func rolledBackConfig(s *api.Status, kind string, failed *api.Time) uint64 {
	if s == nil || failed == nil || !isLocalKind(kind) && kind != "auth_failed" && kind != "tls" && kind != "tls_required" {
		return 0
	}
	all := s.Configurations
	for i := len(all) - 1; i > 0; i-- {
		bad, next := &all[i-1], &all[i]
		if api.RolledBackBy(next.By) == "" || failed.Before(bad.At.Time) || failed.After(next.At.Add(applyDelay)) {
			continue
		}
		runsBad := func(n api.Node) bool { return n.Configuration != nil && n.Configuration.Digest == bad.Digest }
		if !slices.ContainsFunc(s.Nodes, runsBad) {
			return bad.Number
		}
	}
	return 0
}

// retryAdvice returns the next step for mail that last failed under a configuration that has been rolled back.
func retryAdvice(number uint64) Line {
	return Of("This failure dates from configuration ", Count(number), ", which has been rolled back. Retry the queued mail now, or wait for its next attempt.")
}
