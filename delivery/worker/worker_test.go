package worker

import (
	"context"
	"testing"
	"time"

	"quorumta/delivery/outcome"
	"quorumta/policy"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// The backlog is mail accepted before an outage ended, and it yields only at high commit latency.
func TestOnlyBacklogYieldsToInboundMail(t *testing.T) {
	recoveredAt := time.UnixMilli(1e12)
	for _, c := range []struct {
		latency  time.Duration
		accepted time.Time
		want     time.Duration
	}{
		{0, recoveredAt.Add(-time.Hour), 0},
		{yieldThreshold, recoveredAt.Add(-time.Hour), 0},
		{yieldThreshold + 10*time.Millisecond, recoveredAt.Add(-time.Hour), 20 * time.Millisecond},
		{time.Minute, recoveredAt.Add(-time.Hour), maxYield},
		{time.Minute, recoveredAt.Add(time.Second), 0},
	} {
		if got := (congestion{latency: c.latency}).yieldTime(c.accepted, recoveredAt); got != c.want {
			t.Errorf("yieldTime(latency %v, accepted %v) = %v, want %v", c.latency, c.accepted, got, c.want)
		}
	}
}

func TestOnlyManyConnectionsYieldForLong(t *testing.T) {
	const ms = time.Millisecond
	recoveredAt := time.UnixMilli(1e12)
	for c, want := range map[congestion]time.Duration{
		{latency: 400 * ms, pausing: 15}:                       100 * ms,
		{latency: 400 * ms, pausing: 40}:                       500 * ms,
		{latency: 400 * ms, pausing: 1000}:                     time.Second,
		{latency: 20 * ms, pausing: 1000}:                      0,
		{latency: 210 * ms, roundTrip: 100 * ms, pausing: 100}: 100 * ms,
		{latency: 400 * ms, roundTrip: 100 * ms, pausing: 100}: time.Second,
	} {
		if got := c.yieldTime(recoveredAt.Add(-time.Hour), recoveredAt); got != want {
			t.Errorf("%+v: the pause is %v, want %v", c, got, want)
		}
	}
}

// Unreachable hosts and untried mail do not count.
func TestOnlyFirstHostReplyCountsForSenderFailureRate(t *testing.T) {
	for name, c := range map[string]struct {
		before  event.ErrorKind
		verdict outcome.Verdict
		want    string
	}{
		"delivered":              {0, outcome.Verdict{Outcome: outcome.Delivered}, "taken"},
		"refused":                {0, outcome.Verdict{Outcome: outcome.Failed, Kind: event.ErrorRecipient}, "refused"},
		"refused for now":        {0, outcome.Verdict{Outcome: outcome.Deferred, Kind: event.ErrorContent}, "refused"},
		"refused again":          {event.ErrorContent, outcome.Verdict{Outcome: outcome.Failed, Kind: event.ErrorContent}, ""},
		"the host is away":       {0, outcome.Verdict{Outcome: outcome.Deferred, Kind: event.ErrorConnect}, ""},
		"it was away to the end": {event.ErrorConnect, outcome.Verdict{Outcome: outcome.Failed, Kind: event.ErrorConnect, Expired: true}, ""},
		"not tried in time":      {0, outcome.Verdict{Outcome: outcome.Failed, Kind: event.ErrorInternal, Expired: true}, ""},
	} {
		a := &Attempt{pool: &Pool{}, Message: &state.Message{Recipients: []state.Recipient{{Error: c.before}}}}
		got := ""
		a.reportResults(func(_ context.Context, _ *policy.Input, failed bool) {
			got += map[bool]string{true: "refused", false: "taken"}[failed]
		}, nil, []outcome.Verdict{c.verdict})
		if got != c.want {
			t.Errorf("%s: reported %q, want %q", name, got, c.want)
		}
	}
}
