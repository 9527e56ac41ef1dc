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
	"quorumta/delivery/activequeue"
	"quorumta/delivery/recipient"
	"quorumta/delivery/site"
	"quorumta/delivery/suspension"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

// This is the limit of PROTOCOL 32 at low commit latency.
func TestConnectionHasAtMostTwoUnrecordedClaims(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node, err := cluster.Open(cluster.Options{Name: "n1", Shards: 1, FS: vfs.NewMem(), MemoryBytes: 16 << 20, Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		q := queue.New(node, queue.Options{Log: slog.New(slog.DiscardHandler), SpoolDir: t.TempDir()})
		leaders := make(chan *leader.Leader, 1)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = node.Run(ctx) })
		running.Go(func() { _ = q.Run(ctx) })
		running.Go(func() { _ = q.RunLeaders(ctx, func(_ context.Context, o *leader.Leader) { leaders <- o }) })
		o := <-leaders
		w := worker{Pool: New(Options{RecordCtx: ctx, Now: time.Now}), unrecorded: semaphore.NewWeighted(maxUnrecorded)}
		begin := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			id := mail.NewMessageID(time.Now(), 1, [5]byte{})
			m := &state.Message{Accepted: event.Accepted{ID: id}, Recipients: make([]state.Recipient, 1)}
			return w.claim(ctx, w.NewAttempt(o, m, []uint32{0}))
		}
		for n, free := range []bool{true, true, false} {
			if err := begin(); errors.Is(err, context.DeadlineExceeded) == free {
				t.Errorf("claim %d = %v, want blocking: %v", n+1, err, !free)
			}
		}
		w.unrecorded.Release(maxUnrecorded / 2) // one outcome is committed
		if err := begin(); errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("claim() after an outcome was committed = %v, want no blocking", err)
		}
		cancel()
		running.Wait()
		if err := node.Close(); err != nil {
			t.Error(err)
		}
	})
}

func TestPrefetchDepthAdaptsAndIsLimited(t *testing.T) {
	var all prefetchQueues
	lane := &activequeue.DestinationQueue{}
	x := all.join(lane)
	if all.join(lane) != x {
		t.Fatal("two workers of one lane got different prefetch queues")
	}
	begin := func() (n int) {
		for x.reserve() {
			n++
		}
		return n
	}
	if n := begin(); n != 0 {
		t.Errorf("reserved %d slots before any wait, want 0", n)
	}
	for range 100 {
		x.adjustDepth(true, true)
	}
	n := begin()
	if n != 2*maxPrefetch {
		t.Errorf("reserved %d slots for two connections, want 2*maxAhead", n)
	}
	job := &activequeue.Job{}
	x.add(task{job: job})
	for range n - 1 {
		x.add(task{})
	}
	if n := begin(); n != 2*maxPrefetch-1 {
		t.Errorf("reserved %d slots with one task queued, want 2*maxAhead-1", n)
	}
	if left := all.leave(lane); left != nil {
		t.Error("leave() returned tasks although another worker remains")
	}
	if left := all.leave(lane); len(left) != 1 || left[0].job != job {
		t.Errorf("leave() of the last worker = %v, want the queued job", left)
	}
	if x.add(task{job: job}) {
		t.Error("add() accepted a task although no worker remains")
	}
	for range 1000 {
		x.adjustDepth(true, false)
	}
	if x.depth != 0 {
		t.Errorf("depth = %d after the waits ended, want 0", x.depth)
	}
	x.depth = 1
	if x.adjustDepth(false, false); x.depth != 0 {
		t.Error("depth stayed above 0 at low commit latency")
	}
}

// elsewhere is a Dispatcher whose routes have changed.
type elsewhere struct{ Dispatcher }

func (elsewhere) Reroute(context.Context, *leader.Leader, *state.Message, []uint32, *site.Site) (recipient.Group, bool) {
	return recipient.Group{}, false
}

func TestPrefetchedTaskIsReroutedAfterLongWait(t *testing.T) {
	now := time.Now()
	w := worker{destQueue: &activequeue.DestinationQueue{}, Pool: New(Options{
		Dispatcher: elsewhere{}, Suspensions: suspension.NewWatcher(suspension.Options{}), Now: func() time.Time { return now },
	})}
	work := task{attempt: &Attempt{startedAt: now}, span: trace.SpanFromContext(t.Context())}
	if !w.stillDeliverable(work) {
		t.Error("stillDeliverable() = false for a fresh task")
	}
	now = now.Add(time.Minute)
	if w.stillDeliverable(work) {
		t.Error("stillDeliverable() = true after its route changed")
	}
}

// steady is a Dispatcher whose routes have not changed.
type steady struct{ Dispatcher }

func (steady) MayDeliver(*leader.Leader) bool { return true }
func (steady) Reroute(context.Context, *leader.Leader, *state.Message, []uint32, *site.Site) (recipient.Group, bool) {
	return recipient.Group{}, true
}

// They take effect up to the fencing check.
func TestOperatorActionsApplyToPrefetchedTasks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node, err := cluster.Open(cluster.Options{Name: "n1", Shards: 1, FS: vfs.NewMem(), MemoryBytes: 16 << 20, Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		q := queue.New(node, queue.Options{Log: slog.New(slog.DiscardHandler), SpoolDir: t.TempDir()})
		leaders := make(chan *leader.Leader, 1)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = node.Run(ctx) })
		running.Go(func() { _ = q.Run(ctx) })
		running.Go(func() { _ = q.RunLeaders(ctx, func(_ context.Context, o *leader.Leader) { leaders <- o }) })
		o := <-leaders
		w := worker{destQueue: &activequeue.DestinationQueue{}, prefetch: &prefetchQueue{}, Pool: New(Options{
			Dispatcher: steady{}, Queue: q, RecordCtx: ctx, Now: time.Now, Suspensions: suspension.NewWatcher(suspension.Options{}),
		})}
		to := []mail.Recipient{{Address: mail.Address{Local: "a", Domain: "b.example"}}, {Address: mail.Address{Local: "b", Domain: "c.example"}}}
		for name, action := range map[string]func(id mail.MessageID) error{
			"none":    func(mail.MessageID) error { return nil },
			"hold":    func(id mail.MessageID) error { return q.ApplyAction(ctx, queue.ActionHold, id, "op", "") },
			"reroute": func(id mail.MessageID) error { return q.Reroute(ctx, id, []string{"d.example"}, "op", "") },
			"remove":  func(id mail.MessageID) error { return q.ApplyAction(ctx, queue.ActionRemove, id, "op", "") },
			"edit": func(id mail.MessageID) error {
				return q.Edit(ctx, id, queue.RecipientEdit{Drop: []mail.Address{to[0].Address}}, "op", "")
			},
		} {
			u, err := q.Begin(ctx, nil, nil, func(mail.MessageID) []byte { return nil })
			if err != nil {
				t.Fatal(err)
			}
			_, _ = u.Write([]byte("x\r\n"))
			id, err := u.Commit(intake.Submission{Envelope: mail.Envelope{Recipients: to}})
			if err != nil {
				t.Fatal(err)
			}
			m, _ := o.Message(id)
			ahead := task{attempt: w.NewAttempt(o, m, []uint32{0}), span: trace.SpanFromContext(ctx)}
			ahead.attempt.beginClaim()
			time.Sleep(time.Second) // virtual time spent waiting for a connection
			if err := action(id); err != nil {
				t.Fatalf("%s failed: %v", name, err)
			}
			if deliverable := w.stillDeliverable(ahead); !deliverable && name == "none" || deliverable && (name == "hold" || name == "reroute") {
				t.Errorf("%s: stillDeliverable() = %v, want %v", name, deliverable, !deliverable)
			}
			if err := w.fencingCheck(ahead.attempt); (err == nil) != (name == "none") {
				t.Errorf("%s: fencingCheck() = %v, want an error after every operator action and none otherwise", name, err)
			}
		}
		cancel()
		running.Wait()
		if err := node.Close(); err != nil {
			t.Error(err)
		}
	})
}
