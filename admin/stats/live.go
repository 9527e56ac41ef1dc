package stats

import (
	"context"
	"maps"
	"strconv"
	"sync"
	"time"

	"quorumta/internal/rpc"
	"quorumta/queue/state"
)

const (
	// LiveSpan is the period for which counts per second are kept.
	LiveSpan    = 15 * time.Minute
	liveSeconds = int64(LiveSpan / time.Second)
	// callSeconds is the RPC that returns a node's own counts from a given second on.
	callSeconds rpc.Method[int64, countsBySecond] = "stats.seconds"
	// liveTimeout is how long a query waits for other nodes. It is short because one of them may have just
	// failed.
	liveTimeout = 250 * time.Millisecond
	// recopySeconds is how many seconds are copied from a node again, because they may have been incomplete.
	recopySeconds = 10
)

// SecondCounts holds the counts of all mail in one second. All but Rejected count recipients.
type SecondCounts struct {
	Accepted  uint64 `json:"a,omitempty"`
	Delivered uint64 `json:"d,omitempty"`
	Deferred  uint64 `json:"w,omitempty"`
	Failed    uint64 `json:"f,omitempty"`
	Rejected  uint64 `json:"r,omitempty"`
	// NewLeaders counts the shards that got a new leader. Only Live sets it.
	NewLeaders uint64 `json:"l,omitempty"`
	// RetractedAccepted and RetractedFailed count the retractions of earlier counts. Live subtracts them.
	RetractedAccepted uint64 `json:"ra,omitempty"`
	RetractedFailed   uint64 `json:"rf,omitempty"`
}

// combine returns the result of applying f to each pair of counts.
func (t SecondCounts) combine(o SecondCounts, f func(a, b uint64) uint64) SecondCounts {
	return SecondCounts{
		Accepted: f(t.Accepted, o.Accepted), Delivered: f(t.Delivered, o.Delivered), Deferred: f(t.Deferred, o.Deferred),
		Failed: f(t.Failed, o.Failed), Rejected: f(t.Rejected, o.Rejected),
		RetractedAccepted: f(t.RetractedAccepted, o.RetractedAccepted), RetractedFailed: f(t.RetractedFailed, o.RetractedFailed),
	}
}

func addCounts(a, b uint64) uint64 { return a + b }
func maxCount(a, b uint64) uint64  { return max(a, b) }

// countsBySecond holds counts by Unix second and source. As with buckets, all replicas of a shard count the same
// records, so two versions of a source are combined by taking the greater counts.
type countsBySecond map[int64]map[string]SecondCounts

// update combines the stored counts of a second and source with t.
func (ts countsBySecond) update(second int64, source string, t SecondCounts, f func(a, b uint64) uint64) {
	if ts[second] == nil {
		ts[second] = map[string]SecondCounts{}
	}
	ts[second][source] = ts[second][source].combine(t, f)
}

// liveCounter counts mail per second, in memory only. It is safe for concurrent use.
type liveCounter struct {
	mu sync.Mutex // guards the fields below
	// own holds what this process has counted, and copied what other nodes have.
	own, copied countsBySecond
	// last holds the position of the last record counted in each shard.
	last map[uint16]position
	// leaders holds the last known leader of each shard.
	leaders map[uint16]Leader
	// copiedAt holds the second of the last successful copy from each node.
	copiedAt map[string]int64
}

// position identifies a record's place in a shard's log.
type position struct {
	index uint64
	at    time.Time
}

func newLiveCounter() *liveCounter {
	return &liveCounter{
		own: countsBySecond{}, copied: countsBySecond{}, last: map[uint16]position{}, leaders: map[uint16]Leader{}, copiedAt: map[string]int64{},
	}
}

// count adds the records of a shard's entries, except for entries that are being applied a second time. now is in Unix
// seconds.
func (l *liveCounter) count(shard uint16, entries []entry, now int64) {
	source := sourceMail + strconv.Itoa(int(shard))
	l.mu.Lock()
	defer l.mu.Unlock()
	add := func(at time.Time, t SecondCounts) {
		if t != (SecondCounts{}) && isLive(at.Unix(), now) {
			l.own.update(at.Unix(), source, t, addCounts)
		}
	}
	last := l.last[shard]
	for _, e := range entries {
		if len(e.records) == 0 || (e.index <= last.index && !e.records[0].At.After(last.at)) {
			continue
		}
		for i := range e.records {
			r := &e.records[i]
			last = position{e.index, r.At}
			add(r.At, SecondCounts{Deferred: uint64(len(deferredRecipients(r.Event)))})
		}
		for i := range e.changes {
			add(e.changes[i].At, countsOfChange(&e.changes[i]))
		}
	}
	l.last[shard] = last
}

// countsOfChange returns the counts of one change.
func countsOfChange(c *state.Change) SecondCounts {
	return SecondCounts{
		Accepted: uint64(max(c.Accepted, 0)), Delivered: uint64(c.Delivered), Failed: uint64(max(c.Failed, 0)),
		RetractedAccepted: uint64(max(-c.Accepted, 0)), RetractedFailed: uint64(max(-c.Failed, 0)),
	}
}

// subtractRetractions subtracts each retraction from the latest second, up to its own, that has such a count.
func subtractRetractions(seconds []SecondCounts) {
	var accepted, failed uint64
	subtract := func(count, retracted, pending *uint64) {
		*pending += *retracted
		*retracted = 0
		n := min(*count, *pending)
		*count -= n
		*pending -= n
	}
	for i := len(seconds) - 1; i >= 0; i-- {
		t := &seconds[i]
		subtract(&t.Accepted, &t.RetractedAccepted, &accepted)
		subtract(&t.Failed, &t.RetractedFailed, &failed)
	}
}

// isLive reports whether a second is worth keeping at now. Another node's clock may be slightly ahead.
func isLive(second, now int64) bool { return second > now-liveSeconds && second <= now+60 }

// countRejection counts one rejection by the given process.
func (l *liveCounter) countRejection(process uint64, now int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.own.update(now, sourceRejected+strconv.FormatUint(process, 10), SecondCounts{Rejected: 1}, addCounts)
}

// expire deletes the seconds that are no longer live.
func (l *liveCounter) expire(now int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, all := range []countsBySecond{l.own, l.copied} {
		maps.DeleteFunc(all, func(second int64, _ map[string]SecondCounts) bool { return !isLive(second, now) })
	}
}

// ownFrom returns a copy of this process's counts from the given second on.
func (l *liveCounter) ownFrom(from int64) countsBySecond {
	l.mu.Lock()
	defer l.mu.Unlock()
	subset := countsBySecond{}
	for second, sources := range l.own {
		if second >= from {
			subset[second] = maps.Clone(sources)
		}
	}
	return subset
}

// copyFrom fetches the counts that a node has made since the last copy.
func (l *liveCounter) copyFrom(ctx context.Context, send rpc.Transport, node string, now int64) {
	l.mu.Lock()
	from := min(l.copiedAt[node], now) - recopySeconds
	l.mu.Unlock()
	remote, err := callSeconds.Call(ctx, send, node, from)
	if err != nil {
		return // the node is down
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.copiedAt[node] = now
	for second, sources := range remote {
		for source, t := range sources {
			l.copied.update(second, source, t, maxCount)
		}
	}
}

// total returns the sum of all sources for a second.
func (l *liveCounter) total(second int64) (sum SecondCounts) {
	l.mu.Lock()
	defer l.mu.Unlock()
	own := l.own[second]
	copied := l.copied[second]
	for source, t := range own {
		sum = sum.combine(t.combine(copied[source], maxCount), addCounts)
	}
	for source, t := range copied {
		if _, counted := own[source]; !counted {
			sum = sum.combine(t, addCounts)
		}
	}
	return sum
}

// LiveSince returns the time from which the result of Live is complete. Earlier counts are known only if another node
// has kept them.
func (c *Collector) LiveSince() time.Time { return c.startedAt }

// Live returns the cluster's counts for each second of LiveSpan, oldest first, and the time of the query. The
// last second is incomplete.
func (c *Collector) Live(ctx context.Context) ([]SecondCounts, time.Time, error) {
	if err := c.waitLoaded(ctx); err != nil {
		return nil, time.Time{}, err
	}
	now := c.o.Now()
	ctx, cancel := context.WithTimeout(ctx, liveTimeout)
	defer cancel()
	var fetches sync.WaitGroup
	for _, node := range c.o.Peers() {
		fetches.Go(func() { c.live.copyFrom(ctx, c.o.Call, node, now.Unix()) })
	}
	c.countPending(false)
	fetches.Wait()
	seconds := make([]SecondCounts, liveSeconds)
	changes := c.live.leaderChanges()
	for i := range seconds {
		second := now.Unix() - liveSeconds + 1 + int64(i)
		seconds[i] = c.live.total(second)
		seconds[i].NewLeaders = changes[second]
	}
	subtractRetractions(seconds)
	return seconds, now, nil
}
