package worker

import (
	"testing"
	"time"

	"quorumta/delivery/delegation"
	"quorumta/delivery/outcome"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Each case repeats the same results at the times that chooseResult asks for.
func TestWhenAFailureBecomesPermanent(t *testing.T) {
	result := func(stage delegation.Stage, what outcome.Result, code int) nodeResult {
		return nodeResult{Stage: stage, Verdict: outcome.Verdict{Outcome: what, Kind: event.ErrorRecipient, Reply: mail.Reply{Code: code, Text: "no"}}}
	}
	noDomain := result(delegation.Routing, outcome.Failed, 550)
	noAnswer := result(delegation.Routing, outcome.Deferred, 451)
	noConnection := result(delegation.Connecting, outcome.Deferred, 0)
	rejected := result(delegation.Transaction, outcome.Failed, 550)
	breakerOpen := result(delegation.Transaction, outcome.Deferred, 550)
	breakerOpen.Verdict.HopRefused = true
	breakerOpen.Verdict.Reply.Text += " (the next hop is rejecting other recipients too)"
	const never = 24 * time.Hour
	for _, x := range []struct {
		name     string
		results  []nodeResult
		complete bool
		after    time.Duration
	}{
		{"all agree", []nodeResult{noDomain, noDomain, noDomain}, true, 0},
		{"the helpers are down", []nodeResult{noDomain}, false, maxConfirmWait},
		{"one resolver fails", []nodeResult{noAnswer, noDomain, noDomain}, true, maxConfirmWait},
		{"one node cannot connect", []nodeResult{rejected, noConnection, rejected}, true, 0},
		{"one node finds the domain", []nodeResult{noDomain, noDomain, noConnection}, true, never},
		{"the hop rejects everybody", []nodeResult{breakerOpen, rejected, rejected}, true, never},
		{"one node gets another reply for everybody", []nodeResult{result(delegation.Transaction, outcome.Failed, 554), breakerOpen}, true, maxConfirmWait},
		{"all are temporary", []nodeResult{noAnswer, noConnection}, true, never},
	} {
		start := time.Unix(1e9, 0)
		now := start
		var r state.Recipient
		for now.Sub(start) < never {
			_, v := chooseResult(x.results, x.complete, &r, now)
			if v.Outcome == outcome.Failed {
				break
			}
			r.FirstFailed = start
			r.Reply = v.Reply
			now = now.Add(time.Hour)
			if !v.WaitUntil.IsZero() {
				now = v.WaitUntil
			}
		}
		if got := now.Sub(start); got != x.after {
			t.Errorf("%s: permanent after %s, want %s", x.name, got, x.after)
		}
	}
}
