package raftlog

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/hashicorp/raft"
)

// unsyncedLimit is the number of unsynced bytes at which appends block. Without it, a log on a hung disk would
// grow in memory until leadership moved.
const unsyncedLimit = 256 << 10

// errSyncWaitStopped means that AwaitAllSynced was canceled.
var errSyncWaitStopped = errors.New("stopped waiting for the Raft log to be written to disk")

// StoreAsync appends entries without waiting for their sync. They are readable when it returns. Another
// goroutine calls done once they are synced, or never if the sync fails, which is fatal. Until then, Synced
// stays below them and AwaitSynced blocks. StoreAsync itself blocks while too much is unsynced. Only one goroutine at
// a time may call StoreAsync or StoreLogs.
func (l *Log) StoreAsync(logs []*raft.Log, done func()) error {
	if err := l.unsynced.await(nil, func(inFlight []entrySpan) bool { return totalBytes(inFlight) <= unsyncedLimit }); err != nil {
		return err
	}
	stop := l.writes.Start()
	// Only a leader appends this way, and it soon reads these entries again.
	err := l.appendEntries(logs, true, func(b *pebble.Batch, data func() error) error {
		if l.dropped.Load() {
			return errors.Join(fmt.Errorf("shard %d: cannot append to the Raft log: %w", l.shard, ErrDropped), b.Close(), data())
		}
		s := spanOf(logs)
		l.unsynced.add(s)
		err := l.o.CommitAsync("append to the Raft log", b, func(err error) {
			// The WAL's sync does not cover the bulk data of earlier entries, so wait for them too.
			err = errors.Join(err, data(), l.AwaitSynced(s.first-1))
			stop()
			if err == nil {
				done()
			}
			l.unsynced.finish(s, err)
		})
		if err != nil {
			l.unsynced.finish(s, err)
		}
		return err
	})
	if err != nil {
		stop()
	}
	return err
}

// AwaitSynced waits until the entries stored by StoreAsync are synced up to index. An error means that they never
// will be.
func (l *Log) AwaitSynced(index uint64) error {
	return l.unsynced.await(nil, func(inFlight []entrySpan) bool { return len(inFlight) == 0 || inFlight[0].first > index })
}

// AwaitAllSynced waits until all entries are synced. It returns errSyncWaitStopped if stop is closed first.
func (l *Log) AwaitAllSynced(stop <-chan struct{}) error {
	return l.unsynced.await(stop, func(inFlight []entrySpan) bool { return len(inFlight) == 0 })
}

// Synced returns the index up to which all entries are synced, or math.MaxUint64 if none is pending.
func (l *Log) Synced() uint64 { return l.unsynced.syncedIndex() }

// unsyncedAppends tracks the appends whose sync is in progress. It is safe for concurrent use.
type unsyncedAppends struct {
	mu sync.Mutex // guards the rest
	// ended is closed when a sync ends. It is nil while there are no waiters.
	ended chan struct{}
	// inFlight lists the unsynced appends in order.
	inFlight []entrySpan
	// err is the error of any failed sync.
	err error
}

// entrySpan is a range of entries and their size in bytes.
type entrySpan struct {
	first, last uint64
	bytes       int
}

// spanOf returns the index range and size of logs.
func spanOf(logs []*raft.Log) entrySpan {
	s := entrySpan{first: logs[0].Index, last: logs[len(logs)-1].Index}
	for _, l := range logs {
		s.bytes += encodedSize(l)
	}
	return s
}

// totalBytes returns the total size of spans.
func totalBytes(spans []entrySpan) int {
	n := 0
	for _, s := range spans {
		n += s.bytes
	}
	return n
}

// add registers an append whose sync has started.
func (u *unsyncedAppends) add(s entrySpan) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.inFlight = append(u.inFlight, s)
}

// finish records the result of s's sync and wakes the waiters. Success also covers all earlier spans, because
// each append waits for the earlier ones before it finishes.
func (u *unsyncedAppends) finish(s entrySpan, err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if i := slices.Index(u.inFlight, s); err == nil && i >= 0 {
		u.inFlight = slices.Delete(u.inFlight, 0, i+1)
	}
	u.err = errors.Join(u.err, err)
	if u.ended != nil {
		close(u.ended)
		u.ended = nil
	}
}

// syncedIndex returns the index before the first unsynced entry, or math.MaxUint64 if there is none.
func (u *unsyncedAppends) syncedIndex() uint64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.inFlight) == 0 {
		return math.MaxUint64
	}
	return u.inFlight[0].first - 1
}

// await waits until satisfied returns true for the unsynced appends, a sync has failed, or stop is closed.
func (u *unsyncedAppends) await(stop <-chan struct{}, satisfied func(inFlight []entrySpan) bool) error {
	for {
		ended, err := u.waitChannel(satisfied)
		if ended == nil {
			return err
		}
		select {
		case <-ended:
		case <-stop:
			return errSyncWaitStopped
		}
	}
}

// waitChannel returns a channel that is closed when the next sync ends. It returns nil if satisfied is already
// true, or with the error if a sync has failed.
func (u *unsyncedAppends) waitChannel(satisfied func(inFlight []entrySpan) bool) (ended <-chan struct{}, err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.err != nil || satisfied(u.inFlight) {
		return nil, u.err
	}
	if u.ended == nil {
		u.ended = make(chan struct{})
	}
	return u.ended, nil
}
