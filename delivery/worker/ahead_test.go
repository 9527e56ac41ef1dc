package worker

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/sync/semaphore"

	"quorumta/cluster"
	"quorumta/delivery/site"
	"quorumta/delivery/sorting"
	"quorumta/delivery/suspension"
	"quorumta/delivery/window"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// PROTOCOL 32: where the log is near, a connection claims two messages ahead of what is on
// record.
func TestAConnectionClaimsTwoAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node, err := cluster.Open(cluster.Options{Name: "n1", Shards: 1, FS: vfs.NewMem(), MemoryBytes: 16 << 20, Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		q := queue.New(node, queue.Options{Log: slog.New(slog.DiscardHandler), SpoolDir: t.TempDir()})
		offices := make(chan *queue.Office, 1)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = node.Run(ctx) })
		running.Go(func() { _ = q.Run(ctx) })
		running.Go(func() { _ = q.Offices(ctx, func(_ context.Context, o *queue.Office) { offices <- o }) })
		o := <-offices
		w := worker{Pool: New(Options{Records: ctx, Now: time.Now}), unrecorded: semaphore.NewWeighted(maxUnrecorded)}
		begin := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			id := mail.NewMessageID(time.Now(), 1, [5]byte{})
			m := &state.Message{Accepted: event.Accepted{ID: id}, Recipients: make([]state.Recipient, 1)}
			return w.claim(ctx, w.NewAttempt(o, m, []uint32{0}))
		}
		for n, free := range []bool{true, true, false} {
			if err := begin(); errors.Is(err, context.DeadlineExceeded) == free {
				t.Errorf("claim %d: %v", n+1, err)
			}
		}
		w.unrecorded.Release(maxUnrecorded / 2) // an outcome is on record
		if err := begin(); errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
		cancel()
		running.Wait()
		if err := node.Close(); err != nil {
			t.Error(err)
		}
	})
}

// What is claimed ahead follows what claims keep waiting, and is bounded.
func TestALineIsAsLongAsItHasToBe(t *testing.T) {
	var all prefetchQueues
	lane := &window.Lane{}
	x := all.join(lane)
	if all.join(lane) != x {
		t.Fatal("workers of one lane have two lines")
	}
	begin := func() (n int) {
		for x.reserve() {
			n++
		}
		return n
	}
	if n := begin(); n != 0 {
		t.Errorf("%d are claimed ahead where nothing has waited", n)
	}
	for range 100 {
		x.adjustDepth(true, true)
	}
	n := begin()
	if n != 2*maxAhead {
		t.Errorf("%d are claimed ahead for two connections", n)
	}
	job := &window.Job{}
	x.add(task{job: job})
	for range n - 1 {
		x.add(task{})
	}
	if n := begin(); n != 2*maxAhead-1 {
		t.Errorf("%d come beside one that is there", n)
	}
	if left := all.leave(lane); left != nil {
		t.Error("what another worker will take is put back")
	}
	if left := all.leave(lane); len(left) != 1 || left[0].job != job {
		t.Errorf("the last worker is left %v", left)
	}
	if x.add(task{job: job}) {
		t.Error("a task is kept that nobody will take")
	}
	for range 1000 {
		x.adjustDepth(true, false)
	}
	if x.depth != 0 {
		t.Errorf("%d are claimed ahead where nothing waits any more", x.depth)
	}
	x.depth = 1
	if x.adjustDepth(false, false); x.depth != 0 {
		t.Error("claims are made ahead for a log that is near")
	}
}

// elsewhere has routes that have changed.
type elsewhere struct{ Dispatcher }

func (elsewhere) Reroute(context.Context, *queue.Office, *state.Message, []uint32, *site.Site) (sorting.Group, bool) {
	return sorting.Group{}, false
}

// What was claimed ahead is routed once more if it has waited for long.
func TestWhatWasClaimedAheadMayGoElsewhere(t *testing.T) {
	now := time.Now()
	w := worker{lane: &window.Lane{}, Pool: New(Options{
		Dispatcher: elsewhere{}, Suspensions: suspension.NewWatcher(suspension.Options{}), Now: func() time.Time { return now },
	})}
	work := task{attempt: &Attempt{began: now}, span: trace.SpanFromContext(t.Context())}
	if !w.stillDeliverable(work) {
		t.Error("it does not go at once")
	}
	now = now.Add(time.Minute)
	if w.stillDeliverable(work) {
		t.Error("it goes where it does not belong any more")
	}
}

// steady has routes that have not changed.
type steady struct{ Dispatcher }

func (steady) MayDeliver(*queue.Office) bool { return true }
func (steady) Reroute(context.Context, *queue.Office, *state.Message, []uint32, *site.Site) (sorting.Group, bool) {
	return sorting.Group{}, true
}

// What an operator orders holds for messages that were claimed ahead, too, until right before the dot.
func TestOrdersHoldForWhatWasClaimedAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node, err := cluster.Open(cluster.Options{Name: "n1", Shards: 1, FS: vfs.NewMem(), MemoryBytes: 16 << 20, Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		q := queue.New(node, queue.Options{Log: slog.New(slog.DiscardHandler), SpoolDir: t.TempDir()})
		offices := make(chan *queue.Office, 1)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = node.Run(ctx) })
		running.Go(func() { _ = q.Run(ctx) })
		running.Go(func() { _ = q.Offices(ctx, func(_ context.Context, o *queue.Office) { offices <- o }) })
		o := <-offices
		w := worker{lane: &window.Lane{}, prefetch: &prefetchQueue{}, Pool: New(Options{
			Dispatcher: steady{}, Queue: q, Records: ctx, Now: time.Now, Suspensions: suspension.NewWatcher(suspension.Options{}),
		})}
		to := []mail.Recipient{{Address: mail.Address{Local: "a", Domain: "b.example"}}, {Address: mail.Address{Local: "b", Domain: "c.example"}}}
		for name, order := range map[string]func(id mail.MessageID) error{
			"none":    func(mail.MessageID) error { return nil },
			"hold":    func(id mail.MessageID) error { return q.Operate(ctx, queue.ActHold, id, "op", "") },
			"reroute": func(id mail.MessageID) error { return q.Reroute(ctx, id, []string{"d.example"}, "op", "") },
			"remove":  func(id mail.MessageID) error { return q.Operate(ctx, queue.ActRemove, id, "op", "") },
			"edit": func(id mail.MessageID) error {
				return q.Edit(ctx, id, queue.Wish{Drop: []mail.Address{to[0].Address}}, "op", "")
			},
		} {
			u, err := q.Begin(ctx, func(mail.MessageID) []byte { return nil })
			if err != nil {
				t.Fatal(err)
			}
			_, _ = u.Write([]byte("x\r\n"))
			id, err := u.Commit(queue.Submission{Envelope: mail.Envelope{Recipients: to}})
			if err != nil {
				t.Fatal(err)
			}
			m, _ := o.Message(id)
			ahead := task{attempt: w.NewAttempt(o, m, []uint32{0}), span: trace.SpanFromContext(ctx)}
			ahead.attempt.beginClaim()
			time.Sleep(time.Second) // of virtual time: it waits for a connection
			if err := order(id); err != nil {
				t.Fatal(name, err)
			}
			if goes := w.stillDeliverable(ahead); !goes && name == "none" || goes && (name == "hold" || name == "reroute") {
				t.Errorf("%s: still goes %v", name, goes)
			}
			if err := w.fencingCheck(ahead.attempt); (err == nil) != (name == "none") {
				t.Errorf("%s: the last look says %v", name, err)
			}
		}
		cancel()
		running.Wait()
		if err := node.Close(); err != nil {
			t.Error(err)
		}
	})
}
