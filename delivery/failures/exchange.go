package failures

import (
	"context"
	"strings"
	"sync"
	"time"

	"quorumta/internal/timeutil"
)

// Options configure a Table and its exchange with other nodes. Zero values have defaults only where noted.
type Options struct {
	// Name is this node's name.
	Name string
	// OtherMembers returns the names of the other members; nil means there are none. Send sends a batch to one of
	// them and returns its response. Both are called concurrently.
	OtherMembers func() []string
	Send         func(ctx context.Context, member string, b Batch) (Batch, error)
	// Now returns the cluster-wide time; nil means time.Now.
	Now func() time.Time
}

// Batch is the request and the response of an exchange between nodes.
type Batch struct {
	Entries []Entry `json:"entries,omitempty"`
	// All requests the receiver's whole table.
	All bool `json:"all,omitempty"`
}

const (
	// batchDelay is how long updates are collected before a broadcast.
	batchDelay = 100 * time.Millisecond
	// maxBatchEntries limits the entries in one broadcast.
	maxBatchEntries = 1000
	// maxSyncEntries limits the entries sent to a starting node. Hosts take precedence over addresses.
	maxSyncEntries = 10_000
	// rpcTimeout limits one call to another member.
	rpcTimeout = 2 * time.Second
	// syncRetryDelay is the wait after no member has responded to the initial fetch.
	syncRetryDelay = 5 * time.Second
)

// Run broadcasts updates to the other members until ctx is canceled. It also fetches a peer's table in the
// background.
func (t *Table) Run(ctx context.Context) {
	if t.o.OtherMembers == nil {
		return
	}
	var queries sync.WaitGroup
	defer queries.Wait()
	queries.Go(func() { t.fetchFromPeer(ctx) })
	purge := time.NewTicker(purgeInterval)
	defer purge.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-purge.C:
			t.purge()
		case <-t.wake:
		}
		if !timeutil.Sleep(ctx, batchDelay) {
			return
		}
		for batch := t.nextBatch(); len(batch.Entries) > 0; batch = t.nextBatch() {
			t.broadcast(ctx, batch)
		}
	}
}

// fetchFromPeer merges the table of the first member that responds. It retries until one does, none is left or
// ctx is canceled.
func (t *Table) fetchFromPeer(ctx context.Context) {
	for others := t.o.OtherMembers(); len(others) > 0; others = t.o.OtherMembers() {
		for _, member := range others {
			call, cancel := context.WithTimeout(ctx, rpcTimeout)
			resp, err := t.o.Send(call, member, Batch{All: true})
			cancel()
			if err == nil {
				t.merge(resp.Entries)
				return
			}
		}
		if !timeutil.Sleep(ctx, syncRetryDelay) {
			return
		}
	}
}

// broadcast sends batch to all other members concurrently and ignores errors. A member that misses it learns
// from its own failed attempt, or at its next start.
func (t *Table) broadcast(ctx context.Context, batch Batch) {
	var calls sync.WaitGroup
	for _, member := range t.o.OtherMembers() {
		calls.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, rpcTimeout)
			defer cancel()
			_, _ = t.o.Send(ctx, member, batch)
		})
	}
	calls.Wait()
}

// nextBatch dequeues up to maxBatchEntries updates that have not been broadcast yet.
func (t *Table) nextBatch() Batch {
	t.mu.Lock()
	defer t.mu.Unlock()
	var batch Batch
	for key := range t.dirty {
		if len(batch.Entries) == maxBatchEntries {
			break
		}
		delete(t.dirty, key)
		if e, ok := t.entries[key]; ok {
			batch.Entries = append(batch.Entries, e)
		}
	}
	return batch
}

// HandleBatch handles a batch from another node. It merges the entries and, if batch.All is set, returns this node's
// table.
func (t *Table) HandleBatch(_ context.Context, batch Batch) (Batch, error) {
	t.merge(batch.Entries)
	var resp Batch
	if batch.All {
		t.mu.Lock()
		defer t.mu.Unlock()
		for _, hosts := range []bool{true, false} { // hosts first
			for key, e := range t.entries {
				if _, host := key.HostName(); host == hosts && len(resp.Entries) < maxSyncEntries {
					resp.Entries = append(resp.Entries, e)
				}
			}
		}
	}
	return resp, nil
}

// merge adopts those of another node's entries that are newer than the local ones. After unlocking, it calls onRetry
// for hosts whose retry was requested, onAccept for hosts that accept mail again, and onRecover for failures that have
// ended.
func (t *Table) merge(entries []Entry) {
	var recovered []Entry
	var accepting []string
	retryHosts := map[string]bool{}
	t.mu.Lock()
	now := t.nowLocked()
	for _, e := range entries {
		known, ok := t.entries[e.Key]
		if ok && !e.Last.After(known.Last) && !(e.Last.Equal(known.Last) && e.Next.After(known.Next)) {
			if !known.Recovered && !e.Recovered && known.Last.Sub(e.Last) <= observationTTL && e.Node != known.Node {
				known.combine(&e) // an earlier failure on another node still confirms it
				t.setLocked(known, false)
			}
			continue
		}
		if _, failed := t.retainedLocked(e.Key, now); failed {
			if e.Recovered {
				recovered = append(recovered, e)
			} else if !known.hasLapsed(now) {
				e.combine(&known)
			}
		}
		if name, ok := e.Key.HostName(); ok && e.Retry {
			retryHosts[name] = true
		}
		if host, ok := strings.CutPrefix(string(e.Key), acceptsPrefix); ok && t.onAccept != nil {
			accepting = append(accepting, host)
		}
		t.setLocked(e, false)
	}
	accept := t.onAccept
	onRecover := t.onRecover
	retry := t.onRetry
	t.mu.Unlock()
	if len(retryHosts) > 0 {
		retry(retryHosts)
	}
	for _, host := range accepting {
		accept(host)
	}
	for _, e := range recovered {
		onRecover(e.RelatedKeys)
	}
}
