package delivery

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"quorumta/internal/testenv"
	"quorumta/policy"
	"quorumta/policy/providers"
)

// A restarted node tells a lost directory from a stale list by the recipients in its history.
func TestUnknownUsersAfterARestart(t *testing.T) {
	for name, c := range map[string]struct {
		rejected           string
		delivered, bounces int
	}{
		"lost directory": {"else.example", 4, 0},
		"stale list":     {"new", 1, 3},
	} {
		withSmarthost(t, name, func(t *testing.T, h *smarthost) {
			h.send(1, "app", "old@else.example")
			time.Sleep(time.Minute)
			h.restart()
			h.set(rejecting("RCPT", c.rejected, userUnknown))
			h.send(3, "app", "new#@else.example")
			time.Sleep(5 * time.Second)
			h.expect(1, c.bounces, false)
			h.set(nil)
			time.Sleep(20 * time.Second)
			h.expect(c.delivered, c.bounces, false)
		})
	}
}

// A message that bounced for lack of evidence shows after a restart that the next one is not alone, unless the hop has
// accepted mail in between.
func TestBounceIsEvidenceAfterARestart(t *testing.T) {
	testenv.SkipIfShort(t, "simulates an hour")
	for name, delivered := range map[string]int{"outage": 0, "two bad messages": 1} {
		withSmarthost(t, name, func(t *testing.T, h *smarthost) {
			h.set(rejecting("RCPT", " u", "550 5.7.0 No"))
			h.send(1, "app", "u1@else.example")
			time.Sleep(loneBounce)
			h.send(delivered, "app", "other@else.example")
			h.expect(delivered, 1, false)
			h.restart()
			h.send(1, "app", "u2@else.example")
			time.Sleep(loneBounce)
			h.expect(delivered, 1+delivered, false)
		})
	}
}

// Rejected spam counts for the failure rate while it waits, and not again when it bounces. An outage does not count.
func TestWaitingMailCountsForTheFailureRate(t *testing.T) {
	for _, c := range []struct {
		verb, reply string
		want        int32
	}{{".", "554 5.7.1 Rejected as spam", 10}, {"RCPT", userUnknown, 0}, {"RCPT", relayDenied, 0}} {
		withSmarthost(t, c.reply, func(t *testing.T, h *smarthost) {
			var failures atomic.Int32
			h.rules(func(r *Rules) {
				r.Profiles = providers.Default()
				r.OnResult = func(_ context.Context, _ *policy.Input, failed bool) {
					if failed {
						failures.Add(1)
					}
				}
			})
			h.send(1, "news", "u@else.example")
			h.set(rejecting(c.verb, " u", c.reply))
			h.send(10, "news", "u#@else.example")
			time.Sleep(time.Minute)
			h.expect(1, 0, true)
			if got := failures.Load(); got != c.want {
				t.Errorf("%d failures while the mail waits, want %d", got, c.want)
			}
			h.send(1, "app", "other@else.example")
			time.Sleep(20 * time.Second)
			h.expect(2, 10, false)
			if got := failures.Load(); c.want > 0 && got != c.want {
				t.Errorf("%d failures after the bounces, want %d", got, c.want)
			}
		})
	}
}
