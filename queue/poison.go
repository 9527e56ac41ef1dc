package queue

import (
	"context"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"quorumta/internal/goroutine"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// poisonCheckInterval limits how often submissions check whether a shard has stopped. The client that stopped it
// waits much longer for its reply.
const poisonCheckInterval = 250 * time.Millisecond

// poisonGuard keeps a submission that has stopped one shard from stopping the others when its client retries
// (PROTOCOL 22). Once any entry has failed to apply, leaders apply each submission to a throwaway copy of their
// state before they propose it. It is safe for concurrent use.
type poisonGuard struct {
	q         *Queue
	armed     atomic.Bool
	checkedAt atomic.Pointer[time.Time]
}

// admits reports whether a group may enter the log. It implements leader.Options.Admits.
func (p *poisonGuard) admits(g event.Group) bool {
	if len(g.Events) == 0 {
		return true
	}
	accepted, isMessage := g.Events[0].(*event.Accepted)
	if (!isMessage && g.Events[0].Kind() != event.KindBodyPart) || !p.isArmed() {
		return true
	}
	err := p.dryRun(g)
	if err == nil {
		return true
	}
	log := p.q.o.Log.With("id", g.ID)
	if isMessage {
		log = log.With("from", accepted.Envelope.From.String(), "client", accepted.Client.IP)
	}
	log.Error("a submission was deferred because it would stop the shard", "error", err)
	p.q.meters.poisonDeferred.Add(context.Background(), 1)
	return false
}

// isArmed reports whether this process has learned of an entry that could not be applied.
func (p *poisonGuard) isArmed() bool {
	if p.armed.Load() {
		return true
	}
	if last := p.checkedAt.Load(); last != nil && time.Since(*last) < poisonCheckInterval {
		return false
	}
	if p.q.node.Poisoned() {
		p.armed.Store(true)
		return true
	}
	now := time.Now()
	p.checkedAt.Store(&now)
	return false
}

// dryRun decodes and applies a group as a replica would, and returns the error that would stop that replica.
func (p *poisonGuard) dryRun(g event.Group) (err error) {
	defer func() {
		if panicked := recover(); panicked != nil {
			err = goroutine.ReportPanic(p.q.o.Log, "the dry run of "+string(g.ID), panicked)
		}
	}()
	g.At = p.q.clock.Now()
	entry, err := event.Decode(event.Encode(event.Entry{Term: 1, Groups: []event.Group{g}}))
	if err != nil {
		return fmt.Errorf("cannot decode its log entry: %w", err)
	}
	// Without a replica, the proposal fails by itself.
	_ = p.q.shards.View(g.ID.Shard(), func(r state.Reader) {
		rows := newDryRunRows(r)
		state.Apply(rows, rows, math.MaxInt64, entry.Term, entry)
	})
	return nil
}
