package queue

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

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

// resend resends a message to the given addresses or to its own, and returns the first copy.
func (h *testQueue) resend(id mail.MessageID, to ...string) (mail.MessageID, error) {
	request := ResendRequest{ID: id, By: "op"}
	for _, r := range submission(to...).Envelope.Recipients {
		request.To = append(request.To, r.Address)
	}
	done, err := h.Resend(h.t.Context(), request)
	if len(done.Copies) == 0 {
		return "", err
	}
	return done.Copies[0], err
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
	h := open(t, 1, Options{Retention: retain(Retention{Content: time.Second}), UploadTimeout: 400 * time.Millisecond})
	h.awaitLeader()
	id := h.submitAndBounce(submission("a@b.example"))
	eventually(t, "the content to be gone", func() bool { return !h.hasContent(id) })
	if _, err := h.resend(id); !errors.Is(err, ErrNotResent) {
		t.Errorf("Resend() = %v, want ErrNotResent", err)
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
	for _, c := range []struct {
		want string
		to   []mail.Address
	}{
		{"a@b.example [{folder junk}] false;b@b.example [] false;", nil},
		{"c@b.example [] false;a@b.example [{folder junk}] false;", []mail.Address{{Local: "c", Domain: "b.example"}, {Local: "a", Domain: "b.example"}}},
	} {
		want, to := c.want, c.to
		predicted, err := h.Resend(t.Context(), ResendRequest{ID: id, To: to, DryRun: true})
		if err != nil || len(predicted.Copies) > 0 || len(predicted.To) != 2 || !strings.HasPrefix(want, predicted.To[0].String()) {
			t.Errorf("the dry run returned %v, %v, want the recipients of %s", predicted, err, want)
		}
		done, err := h.Resend(t.Context(), ResendRequest{ID: id, To: to, By: "op", Reason: "asked for"})
		if err != nil {
			t.Fatal(err)
		}
		created := done.Copies[0]
		m, _, err := h.Show(t.Context(), created)
		text, _, unread := h.ContentPrefix(t.Context(), created, 1000)
		if err != nil || unread != nil {
			t.Fatal(err, unread)
		}
		got := ""
		for i, r := range m.Recipients {
			got += fmt.Sprintf("%s %v %t;", r.Address, m.Handling(uint32(i)).Vars, r.Phase == state.Held)
		}
		if got != want || string(text) != string(received(id))+"X-Rule: yes\r\nSubject: x\r\n\r\nx\r\n" ||
			m.Accepted.Resent != (event.ResendOrigin{OriginalID: id, By: "op", Reason: "asked for"}) {
			t.Errorf("resent recipients = %s, want %s; content %q; Resent %+v", got, want, text, m.Accepted.Resent)
		}
		if _, err := h.resend(created); !errors.Is(err, ErrNotResent) {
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
	id, err := h.resend(h.submitAndBounce(s))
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
