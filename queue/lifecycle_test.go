package queue

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"reflect"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/leader"
	"quorumta/queue/query"
	"quorumta/queue/state"
)

// testQueue is a queue on a running single node.
type testQueue struct {
	*Queue
	faults  *faults
	t       *testing.T
	leaders chan *leader.Leader
	close   func()
}

// open starts a queue on a single node with the given number of shards.
func open(t *testing.T, shards int, o Options) *testQueue {
	t.Helper()
	return openOn(t, vfs.NewMem(), shards, o)
}

// openOn is like open, but uses the given file system.
func openOn(t *testing.T, fs vfs.FS, shards int, o Options) *testQueue {
	t.Helper()
	return openWith(t, cluster.Options{Shards: shards, FS: fs}, o)
}

// openWith is like open, but takes the settings of the node.
func openWith(t *testing.T, c cluster.Options, o Options) *testQueue {
	t.Helper()
	if o.Log == nil {
		o.Log = slog.New(slog.NewTextHandler(t.Output(), nil))
	}
	c.Name = "n1"
	c.Dir = "data"
	c.Log = o.Log
	node, err := cluster.Open(c)
	if err != nil {
		t.Fatal(err)
	}
	o.SpoolDir = t.TempDir()
	w := &faults{clusterTransport: node}
	h := &testQueue{Queue: newQueue(node, w, o), faults: w, t: t, leaders: make(chan *leader.Leader, 16)}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 3)
	go func() { done <- node.Run(ctx) }()
	go func() { done <- h.Run(ctx) }()
	go func() {
		done <- h.RunLeaders(ctx, func(ctx context.Context, o *leader.Leader) {
			h.leaders <- o
			<-ctx.Done()
		})
	}()
	h.close = sync.OnceFunc(func() {
		cancel()
		for range 3 {
			if err := <-done; err != nil && !errors.Is(err, context.Canceled) {
				t.Error(err)
			}
		}
		if err := node.Close(); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(h.close)
	return h
}

// awaitLeader returns the next active leader that the queue starts.
func (h *testQueue) awaitLeader() *leader.Leader {
	h.t.Helper()
	select {
	case o := <-h.leaders:
		return o
	case <-time.After(time.Minute):
		h.t.Fatal("timed out waiting for an active leader")
		return nil
	}
}

func address(s string) mail.Address {
	a, err := mail.ParseAddress(s)
	if err != nil {
		panic(err)
	}
	return a
}

func submission(to ...string) intake.Submission {
	s := intake.Submission{Envelope: mail.Envelope{From: address("from@a.example")}, Client: event.Client{IP: "192.0.2.1"}}
	for _, r := range to {
		s.Envelope.Recipients = append(s.Envelope.Recipients, mail.Recipient{Address: address(r)})
	}
	return s
}

func received(id mail.MessageID) []byte { return []byte("Received: id " + string(id) + "\r\n") }

// submit submits a message and returns its id.
func (h *testQueue) submit(body []byte, to ...string) mail.MessageID {
	h.t.Helper()
	u, err := h.Begin(h.t.Context(), nil, nil, received)
	if err != nil {
		h.t.Fatal(err)
	}
	for chunk := range bytes.SplitAfterSeq(body, []byte("\n")) {
		if _, err := u.Write(chunk); err != nil {
			h.t.Fatal(err)
		}
	}
	id, err := u.Commit(submission(to...))
	if err != nil {
		h.t.Fatal(err)
	}
	return id
}

// waitDue waits for due rows.
func waitDue(t *testing.T, o *leader.Leader, n int) []state.DueRow {
	t.Helper()
	late := time.After(time.Minute)
	for {
		changed := o.Changed()
		rows := o.Due(state.DueRow{}, time.Now().Add(time.Second), 1000)
		if len(rows) >= n {
			return rows
		}
		select {
		case <-changed:
		case <-late:
			t.Fatalf("%d rows due, want %d", len(rows), n)
		}
	}
}

func TestMessageLifecycle(t *testing.T) {
	h := open(t, 1, Options{})
	o := h.awaitLeader()
	id := h.submit([]byte("Subject: x\r\n\r\nhello\r\n"), "a@b.example", "c@d.example")
	rows := waitDue(t, o, 1)
	if rows[0].ID != id {
		t.Fatalf("Due() = %v, want %s", rows, id)
	}
	c, err := o.Claim(t.Context(), id, []uint32{0, 1})
	if err != nil {
		t.Fatal(err)
	}
	if rows := o.Due(state.DueRow{}, time.Now().Add(time.Hour), 10); len(rows) != 0 {
		t.Errorf("Due() = %v after the claim, want none", rows)
	}
	if _, err := o.Claim(t.Context(), id, []uint32{0}); !errors.Is(err, leader.ErrStale) {
		t.Errorf("a second claim: %v, want ErrStale", err)
	}
	content, size, err := o.Content(id)
	if err != nil {
		t.Fatal(err)
	}
	b, err := io.ReadAll(content)
	if want := string(received(id)) + "Subject: x\r\n\r\nhello\r\n"; err != nil || string(b) != want || size != int64(len(want)) {
		t.Errorf("Content() = %q (size %d), %v, want the Received header and the submitted content", b, size, err)
	}
	if err := o.CheckFence(c); err != nil {
		t.Fatal(err)
	}
	err = h.CommitOutcome(t.Context(), Outcome{ID: id, Events: []event.Event{
		&event.Delivered{Recipients: []uint32{0}, Attempt: event.Attempt{Number: c.Number}},
		&event.Deferred{Recipients: []uint32{1}, Attempt: event.Attempt{Number: c.Number}, Error: event.ErrorRecipient, Due: time.Now().Add(time.Minute)},
	}})
	if err != nil {
		t.Fatal(err)
	}
	if n := h.attempts.Len(); n != 0 {
		t.Errorf("%d attempts are left in the table, want 0", n)
	}
	totals, err := h.Count(t.Context())
	if want := (query.Totals{Total: 1, Deferred: 1, Shards: map[uint16]uint64{1: 1}}); err != nil || !reflect.DeepEqual(totals, want) {
		t.Errorf("totals %+v, %v; want %+v", totals, err, want)
	}
	if err := h.ApplyAction(t.Context(), ActionRetry, id, "op", ""); err != nil {
		t.Fatal(err)
	}
	waitDue(t, o, 1)
	if c, err = o.Claim(t.Context(), id, []uint32{1}); err != nil {
		t.Fatal(err)
	}
	err = h.CommitOutcome(t.Context(), Outcome{ID: id, Events: []event.Event{
		&event.Failed{Recipients: []uint32{1}, Attempt: event.Attempt{Number: c.Number}, Error: event.ErrorRecipient}},
		Report: &event.Accepted{Envelope: submission("from@a.example").Envelope, Content: []byte("sorry\r\n")},
	})
	if err != nil {
		t.Fatal(err)
	}
	report := waitDue(t, o, 1)[0].ID
	if m, ok := o.Message(report); !ok || m.Accepted.Cause != id || m.Accepted.Size != 7 {
		t.Errorf("DSN = %+v, want size 7 and the failed message as its cause", m)
	}
	m, history, err := h.Show(t.Context(), id)
	if err != nil || m != nil || len(history) != 7 {
		t.Errorf("Show() of a completed message = %v, %d records, %v, want nil and 7 records", m, len(history), err)
	}
}

func TestALargeMessageIsStreamed(t *testing.T) {
	h := open(t, 1, Options{})
	o := h.awaitLeader()
	body := bytes.Repeat([]byte("0123456789abcdef\r\n"), 60000)
	id := h.submit(body, "a@b.example")
	m, _ := o.Message(id)
	if m.Accepted.Parts < 4 {
		t.Fatalf("the message has %d parts, want at least 4", m.Accepted.Parts)
	}
	content, size, err := o.Content(id)
	if err != nil {
		t.Fatal(err)
	}
	b, err := io.ReadAll(content)
	if err != nil || int64(len(b)) != size || !bytes.HasSuffix(b, body) {
		t.Errorf("Content() read %d of %d bytes, error %v, want the complete body", len(b), size, err)
	}
}
