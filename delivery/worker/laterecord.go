package worker

import (
	"slices"
	"time"

	"quorumta/delivery/outcome"
	"quorumta/queue/state"
)

// Recorder commits verdicts for the current version of a message, and returns when a recipient is next due or the zero
// time.
type Recorder func(*state.Message, []outcome.Verdict) time.Time

// newLateRecorder returns a function that records some of the attempt's verdicts after its claim has ended. It does not
// refer to the attempt's message: the jobs that wait for a helper would keep every version of a mailing in memory.
func (a *Attempt) newLateRecorder(verdicts []outcome.Verdict) Recorder {
	late := a.pool.NewAttempt(a.leader, nil, nil)
	late.Attempt = a.Attempt
	late.Message = nil
	late.OpenContent = nil
	late.FailingSince = nil
	late.hosts = a.hosts
	late.failedHosts = a.failedHosts
	late.egressSettings = a.egressSettings
	late.ownRetryTime = a.ownRetryTime
	late.spanContext = a.spanContext
	late.routeSpan = a.routeSpan
	late.site = a.site
	late.leaderSite = a.leaderSite
	duration := a.pool.o.Now().Sub(a.startedAt)
	routes := map[uint32][]string{}
	for i := range verdicts {
		if hosts := a.Message.HostsOf(verdicts[i].Recipient); len(hosts) > 0 {
			routes[verdicts[i].Recipient] = hosts
		}
	}
	return func(m *state.Message, verdicts []outcome.Verdict) time.Time {
		for i := range verdicts {
			v := &verdicts[i]
			unsuccessful := v.Outcome == outcome.Deferred || v.Outcome == outcome.Failed
			if unsuccessful && !slices.Equal(routes[v.Recipient], m.HostsOf(v.Recipient)) {
				*v = returnedAfterChange(rerouteChange, v)
			}
		}
		late.Message = m
		late.OpenContent = contentOpener(late.leader, m)
		late.startedAt = late.pool.o.Now().Add(-duration)
		nextDue := late.Record(verdicts)
		late.shortenBackoff(verdicts, nextDue)
		return nextDue
	}
}
