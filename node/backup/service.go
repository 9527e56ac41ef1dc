package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"quorumta/admin/api"
	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/cluster/group"
	"quorumta/cluster/store/backup"
	"quorumta/config/store"
)

// maxOpenAttempts is the number of attempts to pin a shard, whose leader may change, or to read the stored items.
const maxOpenAttempts = 5

// retryDelay is the wait for a new leader or cluster map between attempts.
const retryDelay = 2 * time.Second

// Service writes backups, and serves the shards that this node leads to backups on other nodes.
type Service struct {
	// Attachment, if set before the first backup, returns the files of the stored configurations, or nil.
	Attachment func(context.Context) (backup.Source, error)
	// FloatingAddresses, if set before the first backup, returns the cluster's floating addresses and their VRRP router IDs.
	FloatingAddresses func() map[string]int

	node    *cluster.Node
	exports exports

	mu     sync.Mutex // guards closed, after which pinned must not grow
	closed bool
	pinned sync.WaitGroup
}

// errClosed is returned while the node shuts down. Another node can serve the request.
var errClosed = errors.New("the node is shutting down; send the request to another node")

// NewService returns a Service and registers its RPCs. The node must not be running yet.
func NewService(node *cluster.Node) *Service {
	a := &Service{node: node, exports: exports{open: map[string]*export{}}}
	methodOpen.Handle(node, a.handleOpen)
	methodRead.Handle(node, a.handleRead)
	return a
}

// Close aborts remote reads and waits until no shard is pinned, which must precede closing the store. Backups
// that read from this node fail or retry at the next leader.
func (a *Service) Close() {
	a.mu.Lock()
	a.closed = true
	a.mu.Unlock()
	a.exports.releaseAll()
	a.pinned.Wait()
}

// addPin counts a new pinned snapshot, unless the Service is closed.
func (a *Service) addPin() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return errClosed
	}
	a.pinned.Add(1)
	return nil
}

// Write writes a backup to w at up to bytesPerSecond (0 means unlimited). It fails with
// group.ErrNotLeader if a shard has no leader.
// A node's encoded settings, unless they are nil, go at the start of the backup's attachment.
func (a *Service) Write(ctx context.Context, w io.Writer, settings []byte, bytesPerSecond int64, progress func(api.BackupProgress)) error {
	keys := a.node.Map().NeededKeys()
	items, attachment, err := a.readStored(ctx)
	if err == nil && a.FloatingAddresses != nil {
		items, err = store.AddFloatingAddresses(items, a.FloatingAddresses())
	}
	if err != nil {
		return err
	}
	if settings != nil {
		attachment = settingsAttachment{settings, attachment}
	}
	out := backup.NewWriter(ctx, w, backup.Options{
		Cluster: a.node.ClusterID(), CreatedAt: time.Now().UTC(), BytesPerSecond: bytesPerSecond, Metadata: items, Attachment: attachment,
		Keys: backup.ListKeys(keys), Ring: a.node.Keys().Ring(), FormerKeys: backup.ListKeys(a.node.Map().FormerKeys()),
	})
	shards := a.node.Shards()
	for i, shard := range shards {
		source, err := a.openSource(ctx, shard)
		if err != nil {
			return err
		}
		size, err := source.Size()
		if err == nil {
			progress(api.BackupProgress{Shard: shard, Position: i + 1, ShardCount: len(shards), Bytes: size, Node: source.node})
			_, err = out.Add(source)
		}
		source.release()
		if err != nil {
			return err
		}
	}
	for _, id := range a.node.Map().NeededKeys() {
		if !slices.Contains(keys, id) { // the header must name every key that the shards use
			return fmt.Errorf("the cluster began to use encryption key %s during the backup; try again", id)
		}
	}
	_, err = out.Close()
	return err
}

// readStored returns the cluster's stored items and the files that belong to them. It starts again if a push
// commits in between, since the two would not match.
func (a *Service) readStored(ctx context.Context) (items string, attachment backup.Source, err error) {
	for range maxOpenAttempts {
		before := a.node.Map().Items
		items, err = encodeItems(ctx, a.node)
		if err == nil && a.Attachment != nil {
			attachment, err = a.Attachment(ctx)
		}
		if err != nil || attachment == nil || slices.EqualFunc(before, a.node.Map().Items, func(x, y control.Item) bool { return x.Number == y.Number }) {
			return items, attachment, err
		}
	}
	return "", nil, errors.New("the cluster's stored configurations kept changing during the backup; try again")
}

// pinnedShard is a pinned snapshot of a shard on its leader.
type pinnedShard struct {
	backup.Source
	node string
	// release unpins it.
	release func()
}

// openSource pins a snapshot on the shard's leader, with retries.
func (a *Service) openSource(ctx context.Context, shard uint16) (*pinnedShard, error) {
	var last error
	for range maxOpenAttempts {
		s, err := a.openSourceAt(ctx, shard, a.node.Leader(shard))
		if err == nil {
			return s, nil
		}
		last = err
		select {
		case <-time.After(retryDelay):
		case <-ctx.Done():
			return nil, errors.Join(last, ctx.Err())
		}
	}
	return nil, fmt.Errorf("cannot back up shard %d: %w", shard, last)
}

// openSourceAt pins a snapshot on the given leader, which may be this node.
func (a *Service) openSourceAt(ctx context.Context, shard uint16, leader string) (*pinnedShard, error) {
	switch leader {
	case "":
		return nil, fmt.Errorf("%w, and no other leader is known", group.ErrNotLeader)
	case a.node.Name():
		view, done, err := a.pin(ctx, shard)
		if err != nil {
			return nil, err
		}
		return &pinnedShard{view, leader, done}, nil
	}
	return a.openRemoteSource(ctx, shard, leader)
}

// pin returns a snapshot of a shard that this node leads, and a function that releases it. Close waits for the
// release.
func (a *Service) pin(ctx context.Context, shard uint16) (backup.Source, func(), error) {
	if err := a.addPin(); err != nil {
		return nil, nil, err
	}
	s, done, err := a.snapshotAfterBarrier(ctx, shard)
	if err != nil {
		a.pinned.Done()
		return nil, nil, err
	}
	return s, sync.OnceFunc(func() { done(); a.pinned.Done() }), nil
}

// snapshotAfterBarrier returns a snapshot that includes everything acknowledged before the call.
func (a *Service) snapshotAfterBarrier(ctx context.Context, shard uint16) (backup.Source, func(), error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if err := a.node.Barrier(ctx, shard); err != nil {
		return nil, nil, err
	}
	view, done, err := a.node.View(shard)
	if err != nil {
		return nil, nil, err
	}
	s, ok := view.(backup.Source)
	if !ok {
		done()
		return nil, nil, errors.New("internal error: the shard's storage cannot provide a snapshot for the backup")
	}
	return s, done, nil
}
