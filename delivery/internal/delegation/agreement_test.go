package delegation

import (
	"testing"
	"time"

	"quorumta/delivery/outcome"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Each case repeats the same results at the times that Decide asks for.
func TestWhenAFailureBecomesPermanent(t *testing.T) {
	result := func(stage Stage, what outcome.What, code int) Result {
		return Result{Stage: stage, Verdict: outcome.Verdict{What: what, Kind: event.ErrorRecipient, Reply: mail.Reply{Code: code, Text: "no"}}}
	}
	noDomain := result(Routing, outcome.Failed, 550)
	noAnswer := result(Routing, outcome.Deferred, 451)
	noConnection := result(Connecting, outcome.Deferred, 0)
	rejected := result(Transaction, outcome.Failed, 550)
	breakerOpen := result(Transaction, outcome.Deferred, 550)
	breakerOpen.Verdict.HopRefused = true
	breakerOpen.Verdict.Reply.Text += " (the next hop is rejecting other recipients too)"
	const never = 24 * time.Hour
	for _, x := range []struct {
		name     string
		results  []Result
		complete bool
		after    time.Duration
	}{
		{"all agree", []Result{noDomain, noDomain, noDomain}, true, 0},
		{"the helpers are down", []Result{noDomain}, false, MaxWait},
		{"one resolver fails", []Result{noAnswer, noDomain, noDomain}, true, MaxWait},
		{"one node cannot connect", []Result{rejected, noConnection, rejected}, true, MaxWait},
		{"one node finds the domain", []Result{noDomain, noDomain, noConnection}, true, never},
		{"the hop rejects everybody", []Result{breakerOpen, rejected, rejected}, true, never},
		{"one node gets another reply for everybody", []Result{result(Transaction, outcome.Failed, 554), breakerOpen}, true, MaxWait},
		{"all are temporary", []Result{noAnswer, noConnection}, true, never},
	} {
		start := time.Unix(1e9, 0)
		now := start
		var r state.Recipient
		for now.Sub(start) < never {
			_, v := Decide(x.results, x.complete, &r, now)
			if v.What == outcome.Failed {
				break
			}
			r.FirstFailed = start
			r.Reply = v.Reply
			now = now.Add(time.Hour)
			if !v.Wait.IsZero() {
				now = v.Wait
			}
		}
		if got := now.Sub(start); got != x.after {
			t.Errorf("%s: permanent after %s, want %s", x.name, got, x.after)
		}
	}
}
