package delivery

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"quorumta/delivery/retry"
	"quorumta/delivery/waiting"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

const (
	// mostFlushed is how many waiting messages of a shard one flush looks at, in the
	// order in which they would be tried; the others keep their times.
	mostFlushed = 50_000
	// readTogether is how many are read at once, flushedTogether how many are on their way
	// into the log.
	readTogether, flushedTogether = 500, 16
	// latestTogether is flushedTogether for new mail, which is in a hurry.
	latestTogether = 128
	// flushPause is how long after a flush of a host there is none again: one that
	// comes and goes must not have its mail moved to and fro.
	flushPause = 30 * time.Second
	// mostRecent bounds the hosts whose last flush is known.
	mostRecent = 50_000
)

// recentFlushes are the last flushes of hosts; safe for concurrent use. The zero value is ready.
type recentFlushes struct {
	mu   sync.Mutex
	last map[string]time.Time
}

// Begin notes a flush of a host; false where the last one has just been.
func (l *recentFlushes) Begin(host string, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.last[host]) < flushPause {
		return false
	}
	if l.last == nil || len(l.last) >= mostRecent {
		l.last = map[string]time.Time{}
	}
	l.last[host] = now
	return true
}

// hostNames are names of hosts in lower case; with "@" before them they are domains whose
// recipients had no host.
type hostNames map[string]bool

// domainKey is a recipient's domain in hostNames.
func domainKey(name string) string { return "@" + name }

// Add adds names.
func (h hostNames) Add(names []string) {
	for _, name := range names {
		h[name] = true
	}
}

// Any is one of them, the first by name; "" where there is none.
func (h hostNames) Any() string {
	first := ""
	for name := range h {
		if first == "" || name < first {
			first = name
		}
	}
	return first
}

// flushShard makes the recipients of a shard due that wait because of the hosts, and returns of
// how many messages. It ends early with ctx and with the office.
func (d *Deliverer) flushShard(ctx context.Context, q *queue.Office, hosts hostNames) (int, error) {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(flushedTogether)
	flushed := 0
	eachWaiting(ctx, q, func(m *state.Message) {
		if waiting := waitingFor(q, m, hosts); len(waiting) > 0 {
			flushed++
			group.Go(func() error { return d.makeDue(ctx, q, m.Accepted.ID, waiting) })
		}
	})
	if err := group.Wait(); err != nil {
		return flushed, fmt.Errorf("reschedule mail waiting for %s: %w", hosts.Any(), err)
	}
	return flushed, nil
}

// flushLatest is flushShard for the latest messages of all shards. What it leaves, flushShard finds.
func (d *Deliverer) flushLatest(ctx context.Context, hosts hostNames) {
	var group errgroup.Group
	group.SetLimit(latestTogether)
	for _, a := range d.failures.latest.all(d.o.Now()) {
		q, m := d.find(a.id)
		if m == nil || m.Held || m.Suspended {
			continue
		}
		if waiting := waitingFor(q, m, hosts); len(waiting) > 0 {
			group.Go(func() error { return d.makeDue(ctx, q, a.id, waiting) })
		}
	}
	_ = group.Wait() // flushShard fails in the same way, and says so
}

// eachWaiting calls f for the messages of a shard that wait for a time, in the order of their
// times. It ends early with ctx and with the office.
func eachWaiting(ctx context.Context, q *queue.Office, f func(*state.Message)) {
	row := state.DueRow{Due: q.Now()}
	far := row.Due.Add(30 * 24 * time.Hour)
	for seen := 0; seen < mostFlushed && ctx.Err() == nil && q.Context().Err() == nil; {
		rows := q.Due(row, far, readTogether)
		for _, row = range rows {
			seen++
			if m, ok := q.Message(row.ID); ok && !m.Held && !m.Suspended {
				f(m)
			}
		}
		if len(rows) < readTogether {
			return
		}
	}
}

// waitingFor lists the recipients of a message who wait because of the hosts.
func waitingFor(q *queue.Office, m *state.Message, hosts hostNames) []uint32 {
	var list []uint32
	for i := range m.Recipients {
		r := &m.Recipients[i]
		cause, ok := causeOf(r)
		if ok && r.Due.After(q.Now()) && (hosts[cause.Host] || cause.Domain != "" && hosts[domainKey(cause.Domain)]) {
			list = append(list, uint32(i))
		}
	}
	return list
}

// causeOf is what a recipient waits for; false where that is no host.
func causeOf(r *state.Recipient) (waiting.Cause, bool) {
	class := retry.ClassOf(r.Error)
	switch {
	case r.Phase != state.Pending || class != retry.Host && r.Error != event.ErrorRouting:
		return waiting.Cause{}, false
	case class == retry.Host && r.Host != "":
		return waiting.Cause{Host: strings.ToLower(r.Host)}, true
	}
	return waiting.Cause{Domain: r.Address.Domain}, true
}
