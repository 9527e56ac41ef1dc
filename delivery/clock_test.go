package delivery

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/retry"
	"quorumta/internal/testenv"
	"quorumta/queue"
)

// A clock that jumps and returns does not make a host's failures look days old. Deferred mail is neither
// bounced nor retried hours late.
func TestClockJumpsCauseNoBounces(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	for name, jump := range map[string]time.Duration{"a day back": -24 * time.Hour, "six days ahead": 6 * 24 * time.Hour} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := open(t, func(o *Options) {
					rules, err := retry.New([]retry.Rule{{Name: "test", Steps: []retry.Step{
						{Letter: 'F', Cutoff: 2 * time.Hour, Interval: time.Minute, Factor: 1},
						{Letter: 'F', Cutoff: 96 * time.Hour, Interval: 6 * time.Hour, Factor: 1},
					}}}, retry.Options{})
					if err != nil {
						t.Fatal(err)
					}
					o.Rules.Retry = rules
				})
				a, sender := h.remote("a.example"), h.remote("sender.example")
				for _, verb := range []string{"MAIL", "RCPT"} {
					a.change(func(r *remote) { r.reply = always(verb, "451 4.7.1 later") })
					h.submit(nil, "before@a.example")
					time.Sleep(10 * time.Second)
					h.jumped.Store(int64(jump))
					time.Sleep(10 * time.Second)
					during := h.submit(nil, "during@a.example")
					time.Sleep(10 * time.Second)
					h.jumped.Store(0)
					time.Sleep(11 * time.Minute) // until the clock is trusted again
					a.change(func(r *remote) { r.reply = nil })
					time.Sleep(2 * time.Minute)
					if n := len(a.got()); n != 2 || len(sender.got()) != 0 {
						t.Errorf("%s: delivered %d messages with %d DSNs, want 2 and 0; history: %s",
							verb, n, len(sender.got()), strings.TrimSpace(h.history(during)))
					}
					a.change(func(r *remote) { r.received = nil })
				}
			})
		})
	}
}

// A shard's timestamps never go back, so they can be days ahead of every clock. A recent failure must not look
// days old by that time.
func TestFutureShardTimeCausesNoBounces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		a, sender := h.remote("a.example"), h.remote("sender.example")
		time.Sleep(11 * time.Minute)
		h.jumped.Store(int64(6 * 24 * time.Hour))
		time.Sleep(11 * time.Minute) // until the wrong clock is trusted
		h.submit(nil, "1@a.example")
		h.waitEmpty()
		h.jumped.Store(0)
		time.Sleep(11 * time.Minute)
		for _, verb := range []string{"MAIL", "RCPT"} {
			a.change(func(r *remote) { r.reply = always(verb, "451 4.7.1 later") })
			h.submit(nil, "x@a.example")
			time.Sleep(time.Minute)
		}
		if len(a.got()) != 1 || len(sender.got()) != 0 {
			t.Errorf("delivered %d messages with %d DSNs, want 1 and 0", len(a.got()), len(sender.got()))
		}
	})
}

// A node starts with a clock that is days behind, and a host defers mail before it is corrected. Later mail
// still gets its retries, because the host has not really been failing for days.
func TestClockCorrectionCausesNoBounces(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		a, sender := h.remote("a.example"), h.remote("sender.example")
		a.change(func(r *remote) { r.reply = always("RCPT", "451 4.7.1 later") })
		h.jumped.Store(int64(6 * 24 * time.Hour))
		early := h.submit(nil, "x@a.example")
		time.Sleep(time.Minute)
		if err := h.ApplyAction(t.Context(), queue.ActionRemove, early, "test", ""); err != nil {
			t.Fatal(err)
		}
		time.Sleep(11 * time.Minute) // until the new time is trusted
		late := h.submit(nil, "x@a.example")
		time.Sleep(time.Minute)
		a.change(func(r *remote) { r.reply = nil })
		time.Sleep(time.Hour)
		if len(a.got()) != 1 || len(sender.got()) != 0 {
			t.Errorf("delivered %d messages with %d DSNs, want 1 and 0; history: %s", len(a.got()), len(sender.got()), strings.TrimSpace(h.history(late)))
		}
	})
}
