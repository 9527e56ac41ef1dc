package group

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/cluster/transport"
	"quorumta/internal/timeutil"
)

const (
	// The leader polls a follower's download progress at intervals that grow from minFetchPollInterval to maxFetchPollInterval.
	// fetchPollTimeout limits each poll.
	minFetchPollInterval = 20 * time.Millisecond
	maxFetchPollInterval = 500 * time.Millisecond
	fetchPollTimeout     = 5 * time.Second
	// fetchStallTimeout is how long a follower may answer polls without storing a chunk. It allows for the final sync of
	// a large download.
	fetchStallTimeout = 10 * time.Minute
	// retainAfterPoll is how long after the last poll the log that follows a snapshot is retained. retainSlack
	// allows for entries appended during compaction.
	retainAfterPoll = 5 * time.Minute
	retainSlack     = 1 << 16
)

// replicaCaller is a stream layer that carries RPCs between replicas, outside Raft.
type replicaCaller interface {
	Call(ctx context.Context, peer string, request []byte) ([]byte, error)
	transport.Zones
}

// snapshotStore is a shard's snapshot store.
type snapshotStore interface {
	raft.SnapshotStore
	// HasData reports whether the snapshot was received from another replica and still has its data.
	HasData(id string) bool
}

// snapshotAgentOptions configures a snapshotAgent. Every field but OnRetentionChanged is required.
type snapshotAgentOptions struct {
	Shard     uint16
	Snapshots snapshotStore
	Chunks    chunkStore
	Fetcher   *snapshotFetcher // downloads snapshots from other replicas
	// BeforeStore is called before a snapshot is stored.
	BeforeStore func() error
	// IsLeader reports whether this replica leads in the term.
	IsLeader func(term uint64) bool
	// IsMember reports whether the peer is in the shard's newest configuration.
	IsMember func(peer raft.ServerID) bool
	// MustReject reports whether a snapshot at index and term must be rejected, because the replica is further
	// ahead or lacks disk space.
	MustReject func(index, term uint64) bool
	// OnOpenFailed is called when a received snapshot cannot be opened. Raft then continues without it, although the
	// replica is assumed to have it.
	OnOpenFailed func()
	// OnRetentionChanged is called when a snapshot is opened for sending, which can raise the result of snapshotAgent.TrailingEntries.
	OnRetentionChanged func()
	Log                *slog.Logger
}

// snapshotAgent sends and receives snapshots for one open replica. It is safe for concurrent use.
//
// A follower downloads a snapshot in chunks before Raft tells it to install it (PROTOCOL 5). Raft's own request
// carries only a manifest, so neither side's main loop waits for the data. The agent wraps Raft's snapshot store. On
// the leader, opening a snapshot pins a view of the state and returns its manifest. The leader then polls the
// follower, whose snapshotFetcher requests the chunks. Finally the follower's manifestSink accepts the manifest in
// place of the downloaded data. A replica downloads one snapshot at a time.
type snapshotAgent struct {
	o        snapshotAgentOptions
	layer    replicaCaller
	ctx      context.Context // canceled by Close
	cancel   context.CancelFunc
	fetching futureTracker

	// The log after a snapshot must be retained until the follower has fetched it, or the follower would
	// immediately need another one.
	mu       sync.Mutex                     // guards the rest
	retained map[raft.ServerID]logRetention // the snapshot that each follower was last told to fetch
	open     []uint64                       // the indexes of the snapshots that are open for sending
}

// logRetention retains the log after a snapshot's index until a deadline.
type logRetention struct {
	index uint64
	until time.Time
}

// newSnapshotAgent returns an agent that sends its RPCs over stream. The caller must pass incoming requests to Handle,
// and call Close.
func newSnapshotAgent(o snapshotAgentOptions, stream replicaCaller) *snapshotAgent {
	a := &snapshotAgent{o: o, layer: stream, retained: map[raft.ServerID]logRetention{}}
	a.ctx, a.cancel = context.WithCancel(context.Background())
	return a
}

// Handle serves a snapshot request from the replica with the Raft ID from.
func (a *snapshotAgent) Handle(from string, request []byte) ([]byte, error) {
	if len(request) > 0 && request[0] == kindCompressedChunk {
		return a.serveCompressedChunk(from, request)
	}
	callSender := func(ctx context.Context, request []byte) ([]byte, error) { return a.callSource(ctx, from, request) }
	return a.o.Fetcher.serve(request, callSender, a.startDownload)
}

// Call sends a request to another replica of the shard.
func (a *snapshotAgent) Call(ctx context.Context, peer string, request []byte) ([]byte, error) {
	return a.layer.Call(ctx, peer, request)
}

// Close cancels the agent's transfers and waits for its downloads to stop.
func (a *snapshotAgent) Close() {
	a.cancel()
	a.fetching.Close()
	a.fetching.Wait()
}

// Store returns the snapshot store to give to Raft.
func (a *snapshotAgent) Store() raft.SnapshotStore { return manifestSnapshotStore{a.o.Snapshots, a} }

// startDownload runs f in a goroutine whose context Close cancels. It returns false if the agent is closed.
func (a *snapshotAgent) startDownload(f func(context.Context)) bool {
	if !a.fetching.Begin() {
		return false
	}
	go func() {
		defer a.fetching.Done()
		f(a.ctx)
	}()
	return true
}

// PrepareSend makes the follower fetch a snapshot before Raft's InstallSnapshot request is sent, and returns the body
// for that request.
func (a *snapshotAgent) PrepareSend(peer raft.ServerID, args *raft.InstallSnapshotRequest, data io.Reader) (io.Reader, error) {
	p, ok := data.(*manifestReader)
	if !ok {
		return data, nil
	}
	if err := a.awaitFetch(peer, args, p.manifest); err != nil {
		return nil, fmt.Errorf("%s could not fetch the snapshot: %w", peer, err)
	}
	return manifestBody{bytes.NewReader(p.manifest), p.size}, nil
}

// manifestBody is the request body that is sent in place of a snapshot that the follower has fetched.
type manifestBody struct {
	*bytes.Reader
	size int64
}

var _ transport.SnapshotPlaceholder = manifestBody{}

// SnapshotSize implements transport.SnapshotPlaceholder.
func (b manifestBody) SnapshotSize() int64 { return b.size }

// awaitFetch tells the follower to fetch the snapshot, and polls it until it has finished. It gives up if this
// node loses leadership, or if the follower is removed or stalls. Raft then retries with its newest snapshot, which
// releases the log before that.
func (a *snapshotAgent) awaitFetch(peer raft.ServerID, args *raft.InstallSnapshotRequest, manifest []byte) error {
	call := func(ctx context.Context, request []byte) ([]byte, error) {
		ctx, cancel := context.WithTimeout(ctx, fetchPollTimeout)
		defer cancel()
		return a.Call(ctx, string(peer), request)
	}
	chunks := 0
	progressed := time.Now()
	backoff := timeutil.Backoff{Min: minFetchPollInterval, Max: maxFetchPollInterval}
	for pause := backoff.Min; ; pause = backoff.Next(pause) {
		a.retainLog(peer, args.LastLogIndex)
		at, err := pollFetch(a.ctx, call, manifest)
		switch {
		case err != nil:
			return err
		case at.Error != "":
			return errors.New(at.Error)
		case at.Done:
			a.o.Log.Info("the snapshot has been fetched", "shard", a.o.Shard, "by", peer, "chunks", at.StoredChunks)
			return nil
		case pause == minFetchPollInterval:
			a.o.Log.Info("a follower is fetching a snapshot", "shard", a.o.Shard, "follower", peer)
		}
		if at.StoredChunks > chunks {
			chunks = at.StoredChunks
			progressed = time.Now()
		}
		select {
		case <-time.After(pause):
		case <-a.ctx.Done():
			return a.ctx.Err()
		}
		switch {
		case !a.o.IsLeader(args.Term):
			return errors.New("the transfer was canceled because this node is no longer the shard's leader")
		case time.Since(progressed) > fetchStallTimeout:
			return fmt.Errorf("the transfer was canceled because it has made no progress for %v", fetchStallTimeout)
		case !a.o.IsMember(peer):
			return fmt.Errorf("the transfer was canceled because %s is no longer a member of the shard", peer)
		}
	}
}

// retainLog retains the log after index for retainAfterPoll, in place of the peer's earlier snapshot.
func (a *snapshotAgent) retainLog(peer raft.ServerID, index uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.retained[peer] = logRetention{index, time.Now().Add(retainAfterPoll)}
}

// holdLog retains the log from index on until release is called. release may be called more than once.
func (a *snapshotAgent) holdLog(index uint64) (release func()) {
	a.mu.Lock()
	a.open = append(a.open, index)
	a.mu.Unlock()
	if a.o.OnRetentionChanged != nil {
		a.o.OnRetentionChanged()
	}
	return sync.OnceFunc(func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		i := slices.Index(a.open, index)
		a.open = slices.Delete(a.open, i, i+1)
	})
}

// OldestOpen returns the index of the oldest snapshot that is open for sending, or math.MaxUint64 if none is.
func (a *snapshotAgent) OldestOpen() uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.open) == 0 {
		return math.MaxUint64
	}
	return slices.Min(a.open)
}

// TrailingEntries returns how many entries a log that ends at last must retain for followers that are fetching a
// snapshot.
func (a *snapshotAgent) TrailingEntries(last uint64) uint64 {
	oldest := a.OldestOpen()
	a.mu.Lock()
	defer a.mu.Unlock()
	for peer, r := range a.retained {
		if time.Now().After(r.until) {
			delete(a.retained, peer)
			continue
		}
		oldest = min(oldest, r.index)
	}
	if last < oldest {
		return 0
	}
	return last - oldest + retainSlack
}
