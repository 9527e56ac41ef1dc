package credential

import (
	"context"
	"maps"
	"slices"
	"time"

	"quorumta/internal/rpc"
	"quorumta/internal/timeutil"
	"quorumta/queue/state"
)

const (
	// upkeepInterval is how often a node looks for uses to store, and for credentials that expire or have lost their entry.
	upkeepInterval = 5 * time.Second
	// useInterval is the least time between two stored uses of a credential.
	useInterval = 10 * time.Minute
	// peerTimeout limits the wait for other nodes' reports, and that for the last uses when the node stops.
	peerTimeout = time.Second

	// noEntryGrace is how long a credential outlasts the entry of its application.
	noEntryGrace = 24 * time.Hour
	// expiryWarning is how long before its end a credential is reported, and expiredRetention how long it is listed after it.
	expiryWarning    = 14 * 24 * time.Hour
	expiredRetention = 30 * 24 * time.Hour
)

// callReport asks a node for its uses, and which of some applications have an entry there.
const callReport rpc.Method[[]string, report] = "credentials.report"

// report is the response to callReport.
type report struct {
	Uses     map[string]Use `json:"uses,omitempty"`
	Declared []string       `json:"declared,omitempty"`
}

// serveReport implements callReport.
func (s *Store) serveReport(_ context.Context, applications []string) (report, error) {
	declared := slices.DeleteFunc(applications, func(name string) bool { return !s.o.HasEntry(name) })
	return report{Uses: s.copyUses(), Declared: declared}, nil
}

// copyUses returns the last uses on this node.
func (s *Store) copyUses() map[string]Use {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.uses)
}

// fetchReports returns the other nodes' responses to callReport, and whether all have responded.
func (s *Store) fetchReports(ctx context.Context, applications []string) (reports map[string]report, complete bool) {
	peers, complete := s.o.Peers()
	reports = rpc.Responses(callReport.CallAll(ctx, s.o.Call, peers, peerTimeout, applications))
	return reports, complete && len(reports) == len(peers)
}

// List returns the credentials of an application, or of all if that is "", by application and age. It asks the other nodes
// for the last uses, and complete is false if one has not responded.
func (s *Store) List(ctx context.Context, application string) (all []Credential, complete bool) {
	all = s.readInventory(application).credentials
	if len(all) == 0 {
		return nil, true
	}
	reports, complete := s.fetchReports(ctx, nil)
	own := s.copyUses()
	for i := range all {
		c := &all[i]
		c.LastUse = c.LastUse.later(own[c.ID])
		for _, r := range reports {
			c.LastUse = c.LastUse.later(r.Uses[c.ID])
		}
	}
	return all, complete
}

// Expiring returns the credentials that are about to expire, and those that were in use and have expired, as of a few
// seconds ago. The caller must not modify the result.
func (s *Store) Expiring() []Credential {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.expiring
}

// Run stores the last uses and revokes abandoned credentials until ctx ends.
func (s *Store) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		all := s.readInventory("")
		s.updateExpiring(all.credentials)
		s.storeUses(ctx, all.credentials, useInterval)
		if s.o.IsCoordinator() && s.o.Entries.IsLoaded() && s.o.Entries.IsClockTrusted() {
			s.trackEntries(ctx, &all)
			s.removeAbandoned(ctx, &all)
		}
		timeutil.Sleep(ctx, timeutil.UntilAlignedTick(upkeepInterval))
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), peerTimeout)
	defer cancel()
	s.storeUses(ctx, s.readInventory("").credentials, 0)
	return nil
}

// updateExpiring selects the result of Expiring.
func (s *Store) updateExpiring(all []Credential) {
	now := s.o.Now()
	var expiring []Credential
	for _, c := range all {
		wasNeverNeeded := c.IsExpired(now) && c.LastUse.At.IsZero()
		if c.IsExpired(now.Add(expiryWarning)) && !wasNeverNeeded && s.o.HasEntry(c.Application) {
			expiring = append(expiring, c)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.expiring = expiring
}

// storeUses stores this node's uses that are more than interval after the stored ones, and forgets those of credentials
// that have been revoked.
func (s *Store) storeUses(ctx context.Context, all []Credential, interval time.Duration) {
	uses := s.copyUses()
	for _, c := range all {
		use := uses[c.ID]
		delete(uses, c.ID)
		if use.At.Sub(c.LastUse.At) <= interval {
			continue
		}
		// A write without a quorum would later replace the newer one of another node.
		key := c.key() + usedSuffix
		if !s.o.Entries.AwaitCurrent(ctx, maxCacheAge, key) || s.o.Entries.Set(ctx, state.Entry{Key: key, Value: encode(use)}) != nil {
			return // the next round tries again
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for id := range uses {
		if s.o.Now().Sub(s.uses[id].At) > useInterval { // otherwise the credential may be newer than all
			delete(s.uses, id)
		}
	}
}

// trackEntries stores since when applications with credentials have had no entry on any node that responds, and deletes
// that once the entry has returned or the credentials are gone. A time that is more than noEntryGrace ago stays until
// removeAbandoned has acted on it.
func (s *Store) trackEntries(ctx context.Context, all *inventory) {
	now := s.o.Now()
	missing := map[string]bool{}
	overdue := map[string]bool{}
	for _, c := range all.credentials {
		if !s.o.HasEntry(c.Application) {
			missing[c.Application] = true
		}
		overdue[c.Application] = overdue[c.Application] || all.hasOutlastedEntry(&c, now)
	}
	if len(missing) > 0 {
		reports, _ := s.fetchReports(ctx, slices.Collect(maps.Keys(missing)))
		for _, r := range reports {
			maps.DeleteFunc(missing, func(application string, _ bool) bool { return slices.Contains(r.Declared, application) })
		}
	}
	// The next round repeats a write that has had no effect.
	for application := range missing {
		if all.noEntrySince[application].IsZero() {
			_ = s.o.Entries.Set(ctx, state.Entry{Key: Ref{application, noEntryName}.key(), Value: encode(now)})
		}
	}
	for application, since := range all.noEntrySince {
		if !overdue[application] && (!missing[application] || now.Sub(since) >= noEntryGrace) {
			_ = s.o.Entries.Delete(ctx, Ref{application, noEntryName}.key(), "", "")
		}
	}
}

// hasOutlastedEntry reports whether the application of a credential has been without an entry for noEntryGrace.
func (all *inventory) hasOutlastedEntry(c *Credential, now time.Time) bool {
	since := all.noEntrySince[c.Application]
	return c.Created.Before(since) && now.Sub(since) >= noEntryGrace
}

// removeAbandoned revokes the credentials that have outlasted their entry or expired long ago, and deletes the leftovers.
func (s *Store) removeAbandoned(ctx context.Context, all *inventory) {
	now := s.o.Now()
	for _, c := range all.credentials {
		reason := "it expired 30 days ago"
		if all.hasOutlastedEntry(&c, now) {
			reason = "its application has had no entry for a day"
		} else if !c.IsExpired(now.Add(-expiredRetention)) {
			continue
		}
		s.o.Log.InfoContext(ctx, "revoking a credential", "credential", c.ID, "application", c.Application, "why", reason)
		s.o.OnRevoked(ctx, c.Ref, reason, s.Revoke(ctx, c.Ref))
	}
	for _, key := range all.leftovers {
		_ = s.o.Entries.Delete(ctx, key, "", "") // as above
	}
}
