package worker

import (
	"time"

	"quorumta/delivery/failures"
	"quorumta/delivery/outcome"
	"quorumta/delivery/retry"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/queue/event"
)

// peerKeys returns the failure table keys for the given host and IP address, or nil if it is not one of the
// attempt's hosts.
func (a *Attempt) peerKeys(host, ip string) []failures.Key {
	for _, h := range a.hosts {
		if h.Name == host && h.Addr.String() == ip {
			return failures.HostKeys([]route.Host{h})
		}
	}
	return nil
}

// failedHostKeys returns the keys of the hosts that a connection failure applies to. Any domain can list a
// large provider's hosts after its own, so hosts that were not tried must not be marked as failing.
func (a *Attempt) failedHostKeys(f *site.Failure) []failures.Key {
	switch {
	case f.ViolatesTLSPolicy:
		return a.failedHosts
	case f.OtherHostsUntried:
		return a.peerKeys(f.Host, f.IP)
	}
	return failures.HostKeys(a.hosts)
}

// recordFailures updates the cluster's failure table from the verdicts. It must run before the retry rules,
// which count from the first failure that any message saw.
func (a *Attempt) recordFailures(verdicts []outcome.Verdict, r *retry.Rules) {
	table := a.pool.o.Failures
	for i := range verdicts {
		v := &verdicts[i]
		if v.Outcome == outcome.Delivered || v.Outcome == outcome.Failed {
			table.RecordSuccess(failures.RecipientKey(r, a.Message, v.Recipient), nil)
			continue
		}
		if v.Outcome != outcome.Deferred || !v.WaitUntil.IsZero() {
			continue
		}
		var deferredFor time.Duration
		if first := a.Message.Recipients[v.Recipient].FirstFailed; !first.IsZero() {
			deferredFor = a.leader.Now().Sub(first)
		}
		switch retry.ClassOf(v.Kind) {
		case retry.Host:
			for _, key := range a.failedHosts {
				table.RecordRetry(key, deferredFor)
				table.RecordFailure(a.egressSettings.Origin(), key, v.Kind, v.Reply)
				if name, ok := key.HostName(); ok {
					table.RecordFailure("", failures.NameKey(name), v.Kind, v.Reply)
				}
			}
			a.failedHosts = nil // record each host only once
		case retry.Address:
			if v.Kind != event.ErrorRouting && v.ConcernsAddress() { // a DNS failure is not specific to the address
				key := failures.RecipientKey(r, a.Message, v.Recipient)
				table.RecordRetry(key, deferredFor)
				table.RecordFailure("", key, v.Kind, v.Reply)
			}
		}
	}
}

// firstFailure returns a function that looks up when the hosts or a recipient address first failed for any
// message. That function returns the zero time if no failure is known.
func (a *Attempt) firstFailure(r *retry.Rules) func(retry.Class, uint32) time.Time {
	return func(class retry.Class, n uint32) time.Time {
		if a.Message.Accepted.Resent.OriginalID != "" { // otherwise it would expire like its original
			return time.Time{}
		}
		var f failures.Failure
		switch class {
		case retry.Host:
			if !a.ownRetryTime {
				f, _ = a.pool.o.Failures.CombinedFailure(a.egressSettings.Origin(), failures.HostKeys(a.hosts))
			}
		case retry.Address:
			f, _ = a.pool.o.Failures.Get(failures.RecipientKey(r, a.Message, n))
		}
		return f.Shifted(a.pool.o.Failures.ClockLag(a.leader.Now())).First
	}
}

// recordNextTry stores the next retry time of failing hosts and addresses in the failure table.
func (a *Attempt) recordNextTry(verdicts []outcome.Verdict, r *retry.Rules) {
	table := a.pool.o.Failures
	hosts := a.hosts
	for i := range verdicts {
		v := &verdicts[i]
		if v.Outcome != outcome.Deferred || !v.WaitUntil.IsZero() || v.NextHostRetry.IsZero() {
			continue
		}
		next := v.NextHostRetry.Add(-table.ClockLag(a.leader.Now()))
		switch retry.ClassOf(v.Kind) {
		case retry.Host:
			table.SetNextRetry(failures.HostKeys(hosts), next, v.PastCutoff)
			hosts = nil // the first verdict decides
		case retry.Address:
			table.SetNextRetry([]failures.Key{failures.RecipientKey(r, a.Message, v.Recipient)}, next, false)
		}
	}
}
