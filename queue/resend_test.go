package queue

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"quorumta/internal/formatversion"
	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/state"
)

// hasContent reports whether the replica has content of a message.
func (h *testQueue) hasContent(id mail.MessageID) (has bool) {
	_ = h.shards.View(id.Shard(), func(r state.Reader) { _, has = state.Content(r, id, 0) })
	return has
}

// submitAndBounce submits a message and bounces it as an operator would.
func (h *testQueue) submitAndBounce(s intake.Submission) mail.MessageID {
	h.t.Helper()
	u, err := h.Begin(h.t.Context(), nil, nil, received)
	if err == nil {
		_, err = u.Write([]byte("Subject: x\r\n\r\nx\r\n"))
	}
	if err != nil {
		h.t.Fatal(err)
	}
	id, err := u.Commit(s)
	if err := errors.Join(err, h.Bounce(h.t.Context(), id, &event.Bounced{By: "op"}, nil)); err != nil {
		h.t.Fatal(err)
	}
	return id
}

// awaitSweep waits until the leader has run a whole sweep. It abandons one upload after another: the sweep that
// deletes the first has ended by the time that the next sweep proposes a deletion.
func (h *testQueue) awaitSweep() {
	h.t.Helper()
	deletions := func() (n int) {
		h.faults.set(func() {
			for _, e := range h.faults.entries {
				if has(e, event.KindSwept) {
					n++
				}
			}
		})
		return n
	}
	for range 2 {
		before := deletions()
		u, err := h.Begin(h.t.Context(), nil, nil, received)
		if err == nil {
			_, err = u.Write(make([]byte, event.MaxPartBytes))
		}
		if err != nil {
			h.t.Fatal(err)
		}
		eventually(h.t, "the abandoned upload to be swept", func() bool { return deletions() > before })
		u.Abort()
	}
}

// PROTOCOL 55.
func TestRetainedContentExpires(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	for name, level := range map[string]int{"in time": formatversion.Newest, "at once before the upgrade is finished": formatversion.RetainedContent - 1} {
		t.Run(name, func(t *testing.T) {
			keep := time.Second
			if level < formatversion.RetainedContent {
				keep = time.Hour
			}
			h := open(t, 1, Options{Retention: retain(Retention{Content: keep}), UploadTimeout: 400 * time.Millisecond, FormatVersion: func() int { return level }})
			h.awaitLeader()
			id := h.submitAndBounce(submission("a@b.example"))
			eventually(t, "the content to be gone", func() bool { return !h.hasContent(id) })
			if _, err := h.Resend(t.Context(), id, nil, "op", ""); !errors.Is(err, ErrNotResent) {
				t.Errorf("Resend() = %v, want ErrNotResent", err)
			}
		})
	}
}

// A resent message keeps its header edits and per-recipient policy actions.
func TestResend(t *testing.T) {
	h := open(t, 1, Options{Retention: retain(Retention{Content: time.Hour}), UploadTimeout: 400 * time.Millisecond})
	h.awaitLeader()
	s := treatedSubmission()
	s.Header = []mail.HeaderEdit{{Insert: "X-Rule: yes\r\n"}}
	id := h.submitAndBounce(s)
	h.awaitSweep() // which must keep the content
	for want, to := range map[string][]mail.Address{
		"a@b.example [{folder junk}] false;b@b.example [] false;": nil,
		"c@b.example [] false;a@b.example [{folder junk}] false;": {{Local: "c", Domain: "b.example"}, {Local: "a", Domain: "b.example"}},
	} {
		predicted, err := h.CheckResend(t.Context(), id, to)
		if err != nil || len(predicted) != 2 || !strings.HasPrefix(want, predicted[0].Address.String()) {
			t.Errorf("CheckResend() = %v, %v, want the recipients of %s", predicted, err, want)
		}
		created, err := h.Resend(t.Context(), id, to, "op", "asked for")
		if err != nil {
			t.Fatal(err)
		}
		m, _, err := h.Show(t.Context(), created)
		text, _, unread := h.ContentPrefix(t.Context(), created, 1000)
		if err != nil || unread != nil {
			t.Fatal(err, unread)
		}
		got := ""
		for i, r := range m.Recipients {
			got += fmt.Sprintf("%s %v %t;", r.Address, m.Handling(uint32(i)).Vars, r.Phase == state.Held)
		}
		if got != want || string(text) != string(received(id))+"X-Rule: yes\r\nSubject: x\r\n\r\nx\r\n" || m.Accepted.Resent != (event.ResendOrigin{OriginalID: id, By: "op", Reason: "asked for"}) {
			t.Errorf("resent recipients = %s, want %s; content %q; Resent %+v", got, want, text, m.Accepted.Resent)
		}
		if _, err := h.Resend(t.Context(), created, nil, "op", ""); !errors.Is(err, ErrNotResent) {
			t.Errorf("Resend() of a queued message = %v, want ErrNotResent", err)
		}
	}
}

// A scheduled message that was bounced early keeps its release time and REQUIRETLS when it is resent.
func TestResendKeepsTheReleaseTime(t *testing.T) {
	h := open(t, 1, Options{Retention: retain(Retention{Content: time.Hour})})
	h.awaitLeader()
	s := submission("a@b.example")
	s.ReleaseAt, s.Envelope.RequireTLS = time.Now().Add(time.Hour).Truncate(time.Millisecond), true
	id, err := h.Resend(t.Context(), h.submitAndBounce(s), nil, "op", "")
	if err != nil {
		t.Fatal(err)
	}
	m, _, err := h.Show(t.Context(), id)
	if err != nil || !m.Accepted.NotBefore().Equal(s.ReleaseAt) || !m.Accepted.Envelope.RequireTLS {
		t.Errorf("Show() = %+v, %v, want the original release time and RequireTLS", m, err)
	}
}

// retain returns an Options.Retention whose periods never change.
func retain(r Retention) func() Retention { return func() Retention { return r } }
