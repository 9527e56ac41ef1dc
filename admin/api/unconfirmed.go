package api

import (
	"slices"
	"time"
)

// UnconfirmedConfiguration returns the configuration that awaits confirmation, or false if there is none. Only its number is set if it is
// not retained.
func (s *Status) UnconfirmedConfiguration() (StoredConfiguration, bool) {
	u := s.Unconfirmed
	if u == nil || u.RollbackReason != "" {
		return StoredConfiguration{}, false
	}
	if i := slices.IndexFunc(s.Configurations, func(p StoredConfiguration) bool { return p.Number == u.Number }); i >= 0 {
		return s.Configurations[i], true
	}
	return StoredConfiguration{Number: u.Number}, true
}

// applyDelay is how long after a rollback attempts may still end under the configuration that it replaced.
const applyDelay = 10 * time.Second

// RolledBackAt returns the number of the configuration that was in effect at a time, if no node runs it since its
// rollback. Otherwise it returns 0.
func (s *Status) RolledBackAt(t time.Time) uint64 {
	all := s.Configurations
	for i := len(all) - 1; i > 0; i-- {
		rolledBack := &all[i-1]
		next := &all[i]
		if RolledBackBy(next.By) == "" || t.Before(rolledBack.At.Time) || t.After(next.At.Add(applyDelay)) {
			continue
		}
		stillRunsIt := func(n Node) bool { return n.Configuration != nil && n.Configuration.Digest == rolledBack.Digest }
		if !slices.ContainsFunc(s.Nodes, stillRunsIt) {
			return rolledBack.Number
		}
	}
	return 0
}
