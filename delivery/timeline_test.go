package delivery

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/queue/intake"
	"quorumta/queue/leader"
	"quorumta/queue/query"
	"quorumta/queue/search/syntax"
)

// runAhead sets the clock ahead and waits until the node trusts it.
func (h *testNode) runAhead(by time.Duration) {
	h.jumped.Store(int64(by))
	h.IsClockTrusted() // notices the jump
	time.Sleep(11 * time.Minute)
}

// delivered reports whether the remote host has a message for the recipient.
func (r *remote) delivered(to string) bool {
	return slices.ContainsFunc(r.got(), func(l receivedMessage) bool { return slices.Contains(l.to, to) })
}

// checkVisible fails unless the message is listed and found, and all its times are in the past.
func (h *testNode) checkVisible(id mail.MessageID) {
	h.t.Helper()
	ctx := h.t.Context()
	_, history, err := h.Show(ctx, id)
	if err != nil || history[len(history)-1].At.After(time.Now()) {
		h.t.Errorf("Show() at %v = %+v, %v; want no event in the future", time.Now(), history, err)
	}
	page, err := h.List(ctx, query.Selection{}, string(id[:len(id)-1]), 1)
	if err != nil || len(page.Messages) == 0 || page.Messages[0].Accepted.ID != id {
		h.t.Errorf("%s is not listed: %+v, %v", id, page, err)
	}
	query, err := syntax.Parse("since:1h until:1m is:open", time.Now().Add(2*time.Minute))
	if err != nil {
		h.t.Fatal(err)
	}
	found, err := h.Search(ctx, query, "", 100)
	for _, m := range found.Messages {
		if m.ID == id {
			return
		}
	}
	h.t.Errorf("%s is not found: %+v, %v", id, found, err)
}

// PROTOCOL 20: once a clock that was ahead is corrected, retries, scheduled mail, expiry, TTLs and
// retention follow the right time.
func TestRecoveryFromAClockThatWasAhead(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	for name, ahead := range map[string]time.Duration{"eight hours": 8 * time.Hour, "a year": 365 * 24 * time.Hour} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { recoverFromClockError(t, ahead) })
		})
	}
}

func recoverFromClockError(t *testing.T, ahead time.Duration) {
	h := open(t, func(o *Options) { o.Now, o.Rules.Retry = nil, every(t, time.Minute, 30*time.Minute) })
	a, b, sender := h.remote("a.example"), h.remote("b.example"), h.remote("sender.example")
	for _, r := range []*remote{a, b} {
		r.change(func(r *remote) { r.reply = always("RCPT", "451 4.7.1 later") })
	}
	h.runAhead(ahead)
	during := h.submit(nil, "during@a.example")
	if err := h.SetEntry(t.Context(), "suspension", "x", h.now().Add(10*time.Minute)); err != nil {
		t.Fatal(err)
	}
	time.Sleep(5 * time.Second)
	h.jumped.Store(0)
	after, expiring := h.submit(nil, "after@a.example"), h.submit(nil, "expiring@b.example")
	release := time.Now().Add(20 * time.Minute)
	h.submit(func(s *intake.Submission) { s.ReleaseAt = release }, "scheduled@a.example")
	time.Sleep(5 * time.Second)
	h.checkVisible(during)
	h.checkVisible(after)
	if totals, err := h.Count(t.Context()); err != nil || totals.Deferred != 4 {
		t.Errorf("want 4 deferred messages: %+v, %v", totals, err)
	}

	a.change(func(r *remote) { r.reply = nil })
	time.Sleep(3 * time.Minute)
	if _, noted := h.GetEntry("suspension"); !noted || !a.delivered("during@a.example") || !a.delivered("after@a.example") {
		t.Fatalf("want the entry to exist (%t) and both deferred messages delivered:\n%s\n%s", noted, h.history(during), h.history(after))
	}
	time.Sleep(time.Until(release) - time.Second)
	if _, noted := h.GetEntry("suspension"); noted || a.delivered("scheduled@a.example") || len(sender.got()) != 0 {
		t.Fatalf("before the release time: entry exists %t, %d messages, %d bounces; want false, 2, 0", noted, len(a.got()), len(sender.got()))
	}
	time.Sleep(10 * time.Second)
	if !a.delivered("scheduled@a.example") {
		t.Error("scheduled mail is late")
	}
	time.Sleep(12 * time.Minute)
	if len(sender.got()) != 1 {
		t.Errorf("no bounce after the last retry: %s", h.history(expiring))
	}
}

// PROTOCOL 20: history is not kept until the wall clock has reached the day of its timestamps.
func TestRetentionAfterAClockThatWasAhead(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		h.remote("a.example")
		h.runAhead(366*24*time.Hour - 15*time.Minute) // history is deleted by the day: end near midnight
		id := h.submit(nil, "x@a.example")
		h.waitEmpty()
		h.jumped.Store(0)
		time.Sleep(50 * time.Minute)
		if _, _, err := h.Show(t.Context(), id); err != nil {
			t.Fatalf("deleted within its hour of retention: %v", err)
		}
		time.Sleep(85 * time.Minute)
		if _, _, err := h.Show(t.Context(), id); !errors.Is(err, leader.ErrNotFound) {
			t.Errorf("Show() after the retention period: error = %v, want ErrNotFound", err)
		}
	})
}

// PROTOCOL 20: mail that was deferred while the clock was behind is retried meanwhile, and does not
// expire when the clock is corrected.
func TestRecoveryFromAClockThatWasBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, func(o *Options) { o.Now, o.Rules.Retry = nil, every(t, time.Minute, time.Hour) })
		a, sender := h.remote("a.example"), h.remote("sender.example")
		a.change(func(r *remote) { r.reply = always("RCPT", "451 4.7.1 later") })
		before := h.submit(nil, "before@a.example")
		time.Sleep(5 * time.Second)
		h.jumped.Store(int64(-30 * 24 * time.Hour))
		during := h.submit(nil, "during@a.example")
		time.Sleep(12 * time.Minute)
		if m, _, err := h.Show(t.Context(), during); err != nil || m.Recipients[0].Tries < 8 {
			t.Fatalf("want at least 8 attempts (Show error: %v); history: %s", err, h.history(during))
		}
		h.runAhead(0)
		h.checkVisible(before)
		a.change(func(r *remote) { r.reply = nil })
		time.Sleep(3 * time.Minute)
		if len(a.got()) != 2 || len(sender.got()) != 0 {
			t.Errorf("delivered %d messages with %d bounces, want 2 and 0; history: %s", len(a.got()), len(sender.got()), h.history(during))
		}
	})
}
