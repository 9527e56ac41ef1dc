package delivery

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/outcome"
	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/intake"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

// noSender gives a submission the null sender, like a DSN.
func noSender(s *intake.Submission) { s.Envelope.From = mail.Address{} }

// message returns a queued message, or nil if it has completed.
func (h *testNode) message(id mail.MessageID) *state.Message {
	h.t.Helper()
	m, _, err := h.Show(h.t.Context(), id)
	if errors.Is(err, leader.ErrNotFound) {
		return nil
	}
	if err != nil {
		h.t.Fatal(err)
	}
	return m
}

// A failed DSN is frozen. When an operator releases it, it is retried, frozen again and finally dropped at its
// time limit.
func TestFrozenReports(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	synctest.Test(t, func(t *testing.T) {
		h := open(t, func(o *Options) {
			o.Rules.Freeze = outcome.FreezeRules{FreezeDSNs: true, IgnoreAfter: 24 * time.Hour, ExpireAfter: 2 * time.Hour, ThawAfter: 10 * time.Minute}
		})
		a := h.remote("a.example")
		a.reply = always("RCPT TO:<gone", "550 5.1.1 who?")
		id := h.submit(noSender, "gone@a.example")
		held := func() bool { m := h.message(id); return m != nil && m.Held && m.HeldBy == outcome.Freezer }
		h.waitFor("the report is frozen", held)
		if m := h.message(id); !strings.Contains(m.HoldReason, "550 5.1.1 who?") {
			t.Errorf("HeldWhy = %q, want the server's reply", m.HoldReason)
		}
		time.Sleep(time.Hour)
		if !held() {
			t.Error("the frozen DSN was thawed automatically")
		}
		before := strings.Count(h.history(id), "claimed")
		if err := h.ApplyAction(t.Context(), queue.ActionRelease, id, "me", ""); err != nil {
			t.Fatal(err)
		}
		h.waitFor("it is frozen again", func() bool { return held() && strings.Count(h.history(id), "claimed") > before })
		h.waitFor("it has ended", func() bool { return h.message(id) == nil })
		if story := h.history(id); !strings.HasSuffix(story, "failed[0] 550") || strings.Contains(story, "report") {
			t.Errorf("history = %q, want it to end with failed[0] 550 and no further DSN", story)
		}
	})
}

// A DSN that fails after IgnoreAfter is discarded. An operator's hold is never lifted automatically.
func TestIgnoredReports(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	synctest.Test(t, func(t *testing.T) {
		h := open(t, func(o *Options) {
			o.Rules.Freeze = outcome.FreezeRules{FreezeDSNs: true, IgnoreAfter: 30 * time.Minute, ExpireAfter: time.Minute, ThawAfter: time.Minute}
		})
		a := h.remote("a.example")
		a.reply = times(1, "RCPT", "450 4.2.0 later")
		id := h.submit(noSender, "gone@a.example")
		h.waitFor("it is deferred", func() bool { return strings.Contains(h.history(id), "deferred") })
		if err := h.ApplyAction(t.Context(), queue.ActionHold, id, "me", "by hand"); err != nil {
			t.Fatal(err)
		}
		a.change(func(r *remote) { r.reply = always("RCPT", "550 5.1.1 who?") })
		time.Sleep(time.Hour)
		if m := h.message(id); m == nil || m.HeldBy != "me" {
			t.Fatal("the operator's hold was lifted")
		}
		if err := h.ApplyAction(t.Context(), queue.ActionRelease, id, "me", ""); err != nil {
			t.Fatal(err)
		}
		h.waitEmpty()
	})
}

// A message with a sender that the relay itself held is retried after ThawAfter.
func TestThaw(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	synctest.Test(t, func(t *testing.T) {
		h := open(t, func(o *Options) { o.Rules.Freeze = outcome.FreezeRules{ThawAfter: time.Hour} })
		a := h.remote("a.example")
		a.refuse = true
		id := h.submit(nil, "1@a.example")
		h.waitFor("it is deferred", func() bool { return strings.Contains(h.history(id), "deferred") })
		if err := h.ApplyAction(t.Context(), queue.ActionHold, id, outcome.Holder, "stored content is damaged"); err != nil {
			t.Fatal(err)
		}
		a.change(func(r *remote) { r.refuse = false })
		start := time.Now()
		h.waitEmpty()
		if elapsed := time.Since(start); elapsed < time.Hour || elapsed > time.Hour+5*time.Minute || len(a.got()) != 1 {
			t.Errorf("the queue emptied after %v, want one delivery after about an hour", elapsed)
		}
	})
}
