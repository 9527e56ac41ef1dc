package delivery

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"quorumta/delivery/breaker"
	"quorumta/delivery/recipient"
	"quorumta/delivery/retry"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

const (
	// maxFlushedMessages is how many deferred messages of a shard one flush inspects, in due order. The rest keep
	// their schedule.
	maxFlushedMessages = 50_000
	// flushBatchSize is the number of rows read at once, and flushConcurrency the number of concurrent
	// commits.
	flushBatchSize, flushConcurrency = 500, 16
	// recentFlushConcurrency replaces flushConcurrency for new mail, which is more urgent.
	recentFlushConcurrency = 128
	// flushPause is the minimum interval between flushes of a host, so that a flapping host does not cause
	// constant rescheduling.
	flushPause = 30 * time.Second
	// maxRecentFlushes limits the number of hosts whose last flush time is remembered.
	maxRecentFlushes = 50_000
)

// recentFlushes records when each host was last flushed. It is safe for concurrent use, and the zero value is
// ready.
type recentFlushes struct {
	mu   sync.Mutex
	last map[string]time.Time
}

// Begin records a flush of host. It returns false if the previous flush was less than flushPause ago.
func (r *recentFlushes) Begin(host string, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.Sub(r.last[host]) < flushPause {
		return false
	}
	if r.last == nil || len(r.last) >= maxRecentFlushes {
		r.last = map[string]time.Time{}
	}
	r.last[host] = now
	return true
}

// hostNames is a set of lowercase host names. An entry starting with "@" is a domain whose recipients were
// deferred without a host.
type hostNames map[string]bool

// domainKey returns the hostNames entry for a recipient domain.
func domainKey(name string) string { return "@" + name }

// Add adds names to the set.
func (h hostNames) Add(names []string) {
	for _, name := range names {
		h[name] = true
	}
}

// First returns the alphabetically first name, or "" if the set is empty.
func (h hostNames) First() string {
	first := ""
	for name := range h {
		if first == "" || name < first {
			first = name
		}
	}
	return first
}

// flushShard makes the shard's recipients that are waiting for one of hosts due now, and returns the number of
// messages affected. It stops early if ctx is canceled or leadership ends.
func (d *Deliverer) flushShard(ctx context.Context, q *leader.Leader, hosts hostNames) (int, error) {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(flushConcurrency)
	breakers := d.activeBreakers()
	flushed := 0
	forEachDeferred(ctx, q, func(m *state.Message) {
		if waiting := recipientsWaitingFor(q, m, hosts, breakers); len(waiting) > 0 {
			flushed++
			group.Go(func() error { return d.makeDue(ctx, q, m.Accepted.ID, waiting) })
		}
	})
	if err := group.Wait(); err != nil {
		return flushed, fmt.Errorf("cannot reschedule mail waiting for %s: %w", hosts.First(), err)
	}
	return flushed, nil
}

// flushLatest is like flushShard, but covers only the most recently accepted messages, across all shards.
func (d *Deliverer) flushLatest(ctx context.Context, hosts hostNames) {
	var group errgroup.Group
	group.SetLimit(recentFlushConcurrency)
	breakers := d.activeBreakers()
	for _, a := range d.failures.recentArrivals.all(d.o.Now()) {
		q, m := d.findMessage(a.id)
		if m == nil || m.Held || m.Suspended {
			continue
		}
		if waiting := recipientsWaitingFor(q, m, hosts, breakers); len(waiting) > 0 {
			group.Go(func() error { return d.makeDue(ctx, q, a.id, waiting) })
		}
	}
	_ = group.Wait() // flushShard will hit the same error and report it
}

// forEachDeferred calls f, in due order, for up to maxFlushedMessages messages that are due in the future and neither
// held nor suspended. It stops early if ctx is canceled or leadership ends.
func forEachDeferred(ctx context.Context, q *leader.Leader, f func(*state.Message)) {
	row := state.DueRow{Due: q.Now()}
	farFuture := row.Due.Add(30 * 24 * time.Hour)
	for visited := 0; visited < maxFlushedMessages && ctx.Err() == nil && q.Context().Err() == nil; {
		rows := q.Due(row, farFuture, flushBatchSize)
		for _, row = range rows {
			visited++
			if m, ok := q.Message(row.ID); ok && !m.Held && !m.Suspended {
				f(m)
			}
		}
		if len(rows) < flushBatchSize {
			return
		}
	}
}

// recipientsWaitingFor returns the recipients of m that wait for a session with one of hosts.
func recipientsWaitingFor(q *leader.Leader, m *state.Message, hosts hostNames, breakers []*breaker.Breaker) []uint32 {
	var list []uint32
	for i := range m.Recipients {
		r := &m.Recipients[i]
		cause, ok := causeOf(r)
		matches := hosts[cause.Host] || (cause.Domain != "" && hosts[domainKey(cause.Domain)])
		if ok && matches && r.Due.After(q.Now()) && !failsInTransaction(breakers, m, uint32(i)) {
			list = append(list, uint32(i))
		}
	}
	return list
}

// causeOf returns the host or domain that a deferred recipient is waiting for. It returns false unless the
// recipient is pending after a host or routing error, and a recovery would make it due.
func causeOf(r *state.Recipient) (WaitCause, bool) {
	class := retry.ClassOf(r.Error)
	switch {
	case r.Phase != state.Pending || (class != retry.Host && r.Error != event.ErrorRouting) || recipient.AwaitsRepeat(r):
		return WaitCause{}, false
	case class == retry.Host && r.Host != "":
		return WaitCause{Host: strings.ToLower(r.Host)}, true
	}
	return WaitCause{Domain: r.Address.Domain}, true
}
