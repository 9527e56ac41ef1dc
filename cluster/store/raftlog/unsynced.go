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

// unsyncedLimit is how many bytes a log is ahead of the disk at most: on a disk
// that hangs it would else grow, in memory alone, until somebody else leads.
const unsyncedLimit = 256 << 10

// ErrStopped: nobody waits any more.
var ErrStopped = errors.New("the wait for the log sync was canceled")

// StoreSoon stores entries, which can be read when it returns. They are synced when
// done is called, from another goroutine; where that fails it never is, and nothing
// is to be believed any more. Until then Synced is before them, and Await waits.
// It waits itself where too much is not synced yet.
// One goroutine at a time appends, by this or by StoreLogs.
func (l *Log) StoreSoon(logs []*raft.Log, done func()) error {
	if err := l.unsynced.await(nil, func(under []span) bool { return bytesOf(under) <= unsyncedLimit }); err != nil {
		return err
	}
	stop := l.writes.Start()
	// Only a leader has the time for this, and soon works with what it has appended.
	err := l.add(logs, true, func(b *pebble.Batch, data func() error) error {
		if l.gone.Load() {
			return errors.Join(fmt.Errorf("shard %d: append to log: %w", l.shard, ErrDropped), b.Close(), data())
		}
		s := spanOf(logs)
		l.unsynced.add(s)
		err := l.o.Soon("append to log", b, func(err error) {
			err = errors.Join(err, data())
			stop()
			if err == nil {
				done()
			}
			l.unsynced.synced(s, err)
		})
		if err != nil {
			l.unsynced.synced(s, err)
		}
		return err
	})
	if err != nil {
		stop()
	}
	return err
}

// Await waits until the entries up to the index are synced that StoreSoon has
// stored. An error means that they never will be.
func (l *Log) Await(index uint64) error {
	return l.unsynced.await(nil, func(under []span) bool { return len(under) == 0 || under[0].first > index })
}

// Settle waits until all entries are synced, or the channel is closed: ErrStopped.
func (l *Log) Settle(stop <-chan struct{}) error {
	return l.unsynced.await(stop, func(under []span) bool { return len(under) == 0 })
}

// Synced is the index up to which all entries are synced; the largest number where
// all are.
func (l *Log) Synced() uint64 { return l.unsynced.before() }

// unsynced are the appends whose sync is under way; safe for concurrent use.
type unsynced struct {
	mu sync.Mutex // guards the rest
	// ended is closed when one has ended; nil while nobody waits.
	ended chan struct{}
	// under are they, in order.
	under []span
	// err is why one has failed.
	err error
}

// span is entries from first to last, and their size in bytes.
type span struct {
	first, last uint64
	bytes       int
}

func spanOf(logs []*raft.Log) span {
	s := span{first: logs[0].Index, last: logs[len(logs)-1].Index}
	for _, l := range logs {
		s.bytes += sizeOf(l)
	}
	return s
}

func bytesOf(spans []span) int {
	n := 0
	for _, s := range spans {
		n += s.bytes
	}
	return n
}

func (u *unsynced) add(s span) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.under = append(u.under, s)
}

// synced ends one. Those before it are synced as well: the WAL has an order, and so
// have the files of large data.
func (u *unsynced) synced(s span, err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if i := slices.Index(u.under, s); err == nil && i >= 0 {
		u.under = slices.Delete(u.under, 0, i+1)
	}
	u.err = errors.Join(u.err, err)
	if u.ended != nil {
		close(u.ended)
		u.ended = nil
	}
}

func (u *unsynced) before() uint64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.under) == 0 {
		return math.MaxUint64
	}
	return u.under[0].first - 1
}

// await waits until few enough are under way, or one has failed, or stop is closed.
func (u *unsynced) await(stop <-chan struct{}, enough func(under []span) bool) error {
	for {
		ended, err := u.next(enough)
		if ended == nil {
			return err
		}
		select {
		case <-ended:
		case <-stop:
			return ErrStopped
		}
	}
}

// next is closed when it is time to look again; nil when there is nothing to wait
// for, and err is why one has failed.
func (u *unsynced) next(enough func(under []span) bool) (ended <-chan struct{}, err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.err != nil || enough(u.under) {
		return nil, u.err
	}
	if u.ended == nil {
		u.ended = make(chan struct{})
	}
	return u.ended, nil
}
