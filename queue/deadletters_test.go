package queue

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/internal/encryption"
	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/query"
	"quorumta/queue/state"
)

// failingQueue is a queue in which a test decides the outcomes.
type failingQueue struct {
	*testQueue
	leader *leader.Leader
}

// withFailures runs f in virtual time.
func withFailures(t *testing.T, o Options, f func(t *testing.T, h failingQueue)) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, 1, o)
		defer h.close()
		leader := h.awaitLeader()
		eventually(t, "the queue to be ready", func() bool { return h.Ready() == nil })
		f(t, failingQueue{h, leader})
	})
}

func (h failingQueue) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

// accept queues a message of the given size.
func (h failingQueue) accept(size int, to ...string) mail.MessageID {
	h.t.Helper()
	u, err := h.Begin(h.t.Context(), nil, nil, received)
	h.must(err)
	_, err = u.Write(bytes.Repeat([]byte("x"), size))
	h.must(err)
	id, err := u.Commit(submission(to...))
	h.must(err)
	return id
}

// newBounce returns a DSN to a sender, with a copy to the postmaster.
func newBounce() *event.Accepted {
	to := submission("sender@a.example", "postmaster@a.example").Envelope.Recipients
	return &event.Accepted{Envelope: mail.Envelope{Recipients: to}, Content: []byte("bounce")}
}

// reject fails recipients without a bounce.
func (h failingQueue) reject(id mail.MessageID, recipients ...uint32) {
	h.t.Helper()
	h.must(h.CommitOutcome(h.t.Context(), Outcome{ID: id, Events: []event.Event{&event.Failed{Recipients: recipients}}}))
}

// bounce fails recipients and returns their bounce, or "" if the history does not name it.
func (h failingQueue) bounce(id mail.MessageID, recipients ...uint32) mail.MessageID {
	h.t.Helper()
	h.must(h.CommitOutcome(h.t.Context(), Outcome{ID: id, Events: []event.Event{&event.Failed{Recipients: recipients}}, Report: newBounce()}))
	history := h.LocalHistory(id)
	notice, _ := event.BounceLinkOf(history[len(history)-1].Event)
	return mail.MessageID(notice.Bounces)
}

// succeed delivers recipients.
func (h failingQueue) succeed(id mail.MessageID, recipients ...uint32) {
	h.t.Helper()
	m, _ := h.leader.Message(id)
	v := h.leader.ProposeOne(h.t.Context(), event.Group{ID: id, Events: []event.Event{
		&event.Claimed{Number: m.Attempts + 1, Recipients: recipients},
		&event.Delivered{Recipients: recipients, Attempt: event.Attempt{Number: m.Attempts + 1}},
	}})
	if v.Result != state.Applied {
		h.t.Fatalf("delivering %s: %+v", id, v)
	}
}

// expect waits for a sweep, and checks a message's content, its dead recipients and the states of its bounces.
func (h failingQueue) expect(id mail.MessageID, want string) {
	h.t.Helper()
	time.Sleep(2 * time.Second)
	var dead []uint32
	h.must(h.EachRetained(h.t.Context(), query.RetainedQuery{ID: id, Only: query.DeadLetterRecipients}, func(page []query.Retained) error {
		for _, m := range page {
			dead = m.Recipients
		}
		return nil
	}))
	got := fmt.Sprintf("content %t, dead %v, bounces", h.hasContent(id), dead)
	bounces, _ := h.Bounces(h.t.Context(), h.LocalHistory(id))
	for _, b := range bounces {
		got += " " + b.State
	}
	if got != want {
		h.t.Errorf("got %q, want %q", got, want)
	}
}

// resendAll resends in bulk and returns the copies.
func (h failingQueue) resendAll(only query.RecipientFilter) (copies []mail.MessageID) {
	err := h.ResendAll(h.t.Context(), BulkResend{Query: query.RetainedQuery{Only: only}, By: "op"}, nil, func(e ResendEffect) {
		copies = append(copies, e.Copies...)
	})
	if err != nil {
		h.t.Error(err)
	}
	return copies
}

// pending returns the local parts of the queued recipients of messages.
func (h failingQueue) pending(ids []mail.MessageID) string {
	var names []string
	for _, id := range ids {
		m, _ := h.leader.Message(id)
		for _, n := range m.DueAt(time.Now().Add(time.Hour)) {
			names = append(names, m.Recipients[n].Address.Local)
		}
	}
	slices.Sort(names)
	return fmt.Sprint(names)
}

func TestFailedMailIsRetainedUntilItsSenderIsTold(t *testing.T) {
	withFailures(t, Options{Retention: retain(Retention{Undelivered: time.Minute})}, func(t *testing.T, h failingQueue) {
		told := h.accept(10, "a@b.example")
		bounce := h.bounce(told, 0)
		time.Sleep(2 * time.Minute)
		h.expect(told, "content true, dead [], bounces queued")
		h.succeed(bounce, 0)
		h.expect(told, "content false, dead [], bounces delivered")

		untold := h.accept(10, "a@b.example", "b@b.example")
		h.succeed(h.bounce(untold, 0), 0)
		bounce = h.bounce(untold, 1)
		h.succeed(bounce, 1) // only the postmaster's copy
		h.bounce(bounce, 0)
		h.expect(untold, "content true, dead [1], bounces delivered failed")
		h.expect(bounce, "content false, dead [], bounces queued")
		time.Sleep(time.Minute)
		h.expect(untold, "content false, dead [], bounces delivered failed")

		dismissed := h.accept(10, "a@b.example")
		h.reject(h.bounce(dismissed, 0), 0)
		h.must(h.Dismiss(t.Context(), dismissed, nil, "op", ""))
		h.expect(dismissed, "content false, dead [], bounces failed")

		removed := h.accept(10, "a@b.example", "b@b.example")
		h.reject(h.bounce(removed, 0), 0)
		h.expect(removed, "content true, dead [0], bounces failed")
		h.must(h.CommitOutcome(t.Context(), Outcome{ID: removed, Events: []event.Event{&event.Removed{By: "op"}}}))
		h.expect(removed, "content false, dead [], bounces failed")
	})
}

func TestMergedBounceDecidesForAllThatItReplaces(t *testing.T) {
	withFailures(t, Options{Retention: retain(Retention{Undelivered: time.Hour})}, func(t *testing.T, h failingQueue) {
		id := h.accept(10, "a@b.example", "b@b.example")
		first, second := h.bounce(id, 0), h.bounce(id, 1)
		merged := []event.Event{&event.Removed{MergedInto: first}}
		h.must(h.CommitOutcome(t.Context(), Outcome{ID: first, Events: merged, Report: newBounce()}))
		h.must(h.CommitOutcome(t.Context(), Outcome{ID: second, Events: merged}))
		h.expect(id, "content true, dead [], bounces queued")
		bounces, _ := h.Bounces(t.Context(), h.LocalHistory(id))
		h.reject(bounces[0].ID, 0)
		h.expect(id, "content true, dead [0 1], bounces failed")
	})
}

func TestNoDeadLettersWithoutRetention(t *testing.T) {
	withFailures(t, Options{}, func(t *testing.T, h failingQueue) {
		id := h.accept(10, "a@b.example")
		report := newBounce()
		report.Envelope.Recipients[0].Address = submission("a@b.example").Envelope.From
		h.must(h.Bounce(t.Context(), id, &event.Bounced{By: "op"}, []*event.Accepted{report}))
		bounces, complete := h.Bounces(t.Context(), h.LocalHistory(id))
		if h.hasContent(id) || !complete || len(bounces) != 1 || bounces[0].State != "queued" {
			t.Errorf("content %t, Bounces() = %v, %t; want no content and one queued bounce", h.hasContent(id), bounces, complete)
		}
	})
}

// A dead letter outlives keep.content, needs its key for as long, and is resent intact.
func TestEncryptedDeadLetter(t *testing.T) {
	keys := new(changingKeys)
	key := keys.use(encryption.GenerateKey())
	withFailures(t, Options{Retention: retain(Retention{Undelivered: time.Hour, Content: 10 * time.Second}), Keys: keys}, func(t *testing.T, h failingQueue) {
		id := h.accept(2*event.MaxPartBytes, "a@b.example")
		want, _, err := h.ContentPrefix(t.Context(), id, 3*event.MaxPartBytes)
		h.must(err)
		h.reject(h.bounce(id, 0), 0, 1)
		time.Sleep(time.Minute)
		expectKeys := func(want state.KeyUse) {
			t.Helper()
			h.must(h.View(id.Shard(), func(r state.Reader) {
				if got := state.KeysInUse(r); !slices.Equal(got, []state.KeyUse{want}) {
					t.Errorf("KeysInUse() = %v, want %v", got, want)
				}
			}))
		}
		expectKeys(state.KeyUse{Key: key, Retained: 1})
		resent, err := h.resend(id)
		h.must(err)
		if got, _, err := h.ContentPrefix(t.Context(), resent, 3*event.MaxPartBytes); err != nil || !bytes.Equal(got, want) {
			t.Errorf("the copy has %d bytes, error %v; want the original's %d", len(got), err, len(want))
		}
		expectKeys(state.KeyUse{Key: key, Queued: 1})
		if _, err := h.resend(id); !errors.Is(err, ErrNotResent) {
			t.Errorf("Resend() of a resent dead letter = %v, want ErrNotResent", err)
		}
	})
}

func TestConcurrentBulkResendsSendNothingTwice(t *testing.T) {
	const messages = 130 // more than a page
	for _, keep := range []time.Duration{0, time.Hour} {
		withFailures(t, Options{Retention: retain(Retention{Undelivered: time.Hour, Content: keep})}, func(t *testing.T, h failingQueue) {
			for range messages {
				id := h.accept(10, "good@b.example", "bad@b.example")
				h.succeed(id, 0)
				h.reject(h.bounce(id, 1), 0, 1)
			}
			var copies [3][]mail.MessageID
			var commands sync.WaitGroup
			for i := range copies {
				commands.Go(func() { copies[i] = h.resendAll(query.FailedRecipients) })
			}
			commands.Wait()
			all := slices.Concat(copies[:]...)
			if got := h.pending(all); got != fmt.Sprint(slices.Repeat([]string{"bad"}, messages)) {
				t.Fatalf("%d copies go to %s, want %d to the failed recipient", len(all), got, messages)
			}
			for _, id := range all[1:] {
				h.succeed(id, 0)
			}
			h.reject(h.bounce(all[0], 0), 0, 1)
			time.Sleep(2 * time.Second)
			if got := h.pending(h.resendAll(query.FailedRecipients)); got != "[bad]" {
				t.Errorf("the repetition goes to %s, want only the recipient that failed again", got)
			}
		})
	}
}

func TestBulkResendDoesNotResendItsCopies(t *testing.T) {
	withFailures(t, Options{Retention: retain(Retention{Content: time.Hour})}, func(t *testing.T, h failingQueue) {
		h.succeed(h.accept(10, "a@b.example"), 0)
		h.must(h.Bounce(t.Context(), h.accept(10, "stopped@b.example"), &event.Bounced{By: "op"}, nil))
		copies := h.resendAll(query.AllRecipients)
		if got := h.pending(copies); got != "[a]" {
			t.Fatalf("the copies go to %s, want [a]", got)
		}
		h.succeed(copies[0], 0)
		time.Sleep(time.Second)
		if again := h.resendAll(query.AllRecipients); len(again) > 0 {
			t.Errorf("the repetition queued %v", again)
		}
	})
}

// Only the failed members of an alias get a copy, even while the original is queued. An alias that failed as a whole
// is routed again.
func TestResendOfFailedAliasMembers(t *testing.T) {
	withFailures(t, Options{Retention: retain(Retention{Undelivered: time.Hour})}, func(t *testing.T, h failingQueue) {
		id := h.accept(10, "team@b.example", "broken@b.example")
		for n, members := range [][]string{{"good@c.example", "bad@c.example", "slow@c.example"}, {"typo@c.example"}} {
			e := &event.Expanded{Recipient: uint32(n), Router: "aliases", Handling: mail.Handling{Data: "list"}}
			for _, r := range submission(members...).Envelope.Recipients {
				e.Children = append(e.Children, event.Child{Recipient: r})
			}
			h.must(h.CommitOutcome(t.Context(), Outcome{ID: id, Events: []event.Event{e}}))
		}
		h.succeed(id, 2)
		h.reject(h.bounce(id, 3, 5), 0)
		h.expect(id, "content true, dead [3 5], bounces failed")
		copies := h.resendAll(query.DeadLetterRecipients)
		if got := h.pending(copies); got != "[bad broken]" {
			t.Fatalf("the copy goes to %s, want [bad broken]", got)
		}
		if m, _ := h.leader.Message(copies[0]); m.Handling(2).Data != "list" {
			t.Errorf("the member's handling is %+v, want that of its alias", m.Handling(2))
		}
		h.succeed(id, 4)
		h.expect(id, "content false, dead [], bounces failed")
	})
}

// evictionLog counts the log lines that report an eviction.
type evictionLog struct{ atomic.Int64 }

func (l *evictionLog) Write(line []byte) (int, error) {
	l.Add(int64(bytes.Count(line, []byte("reason=evicted application=flood"))))
	return len(line), nil
}

// The limits apply only to the mail of untrusted clients.
func TestFloodOfFailuresIsEvictedAndReported(t *testing.T) {
	testenv.SkipIfShort(t, "fails 20,000 messages")
	evictions := new(evictionLog)
	o := Options{
		Retention: retain(Retention{Undelivered: time.Hour}), IsTrustedClient: func(string) bool { return false },
		Log: slog.New(slog.NewTextHandler(evictions, nil)),
	}
	withFailures(t, o, func(t *testing.T, h failingQueue) {
		var flood []event.Group
		for n := range 2 * 10_002 {
			a := &event.Accepted{ID: h.newMessageID(1), Envelope: submission("a@b.example").Envelope, AssignedApplication: mail.NamedApplication("flood")}
			a.Client.IP = "192.0.2.1"
			a.OwnClient = n%2 == 0
			bounce := h.completeDSN(Outcome{ID: a.ID, Report: newBounce()})
			flood = append(flood, h.linkReports(event.Group{ID: a.ID, Events: []event.Event{a, &event.Failed{Recipients: []uint32{0}}, bounce}}))
		}
		for groups := range slices.Chunk(flood, 500) {
			h.leader.Propose(t.Context(), groups)
		}
		time.Sleep(time.Minute)
		h.must(h.View(1, func(r state.Reader) {
			if left := state.CountUndelivered(r).Messages; left != 20_002 || evictions.Load() != 2 {
				t.Errorf("%d messages are left and %d evictions were logged, want 20002 and 2", left, evictions.Load())
			}
		}))
	})
}

// The log does not call a message gone while another setting retains it.
func TestExpiredDeadLetterThatIsStillRetainedIsReportedAsSuch(t *testing.T) {
	var log lockedBuffer
	o := Options{Retention: retain(Retention{Undelivered: time.Minute, Content: time.Hour}), Log: slog.New(slog.NewTextHandler(&log, nil))}
	withFailures(t, o, func(t *testing.T, h failingQueue) {
		id := h.accept(10, "a@b.example")
		h.reject(h.bounce(id, 0), 0)
		time.Sleep(2 * time.Minute)
		h.expect(id, "content true, dead [], bounces failed")
		if text := log.String(); !strings.Contains(text, "queue resend --failed") || strings.Contains(text, "no longer retained") {
			t.Errorf("the log does not say how to resend the message:\n%s", text)
		}
	})
}

// lockedBuffer is a log that a test can read.
type lockedBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *lockedBuffer) Write(line []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(line)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}
