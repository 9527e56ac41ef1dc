package node

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/queue"
)

const (
	// hostnameKeyPrefix and a node's name are the key of its entry.
	hostnameKeyPrefix = "hostname/"
	// An entry expires after lifetime, and is renewed once it is older than hostnameRenewAfter.
	hostnameTTL        = 7 * 24 * time.Hour
	hostnameRenewAfter = 24 * time.Hour
	// hostnameCheckInterval is how often a node checks its entry.
	hostnameCheckInterval = time.Minute
	// hostnamePublishTimeout limits how long Publish waits. The store keeps trying to commit the entry afterward.
	hostnamePublishTimeout = 2 * time.Second
)

// hostnameSet is the host names of all nodes. It implements policy.NameSet.
type hostnameSet struct {
	queue *queue.Queue
	cache atomic.Pointer[hostnameSnapshot]
}

// hostnameSnapshot holds the names until changed is closed.
type hostnameSnapshot struct {
	names   map[string]bool
	changed <-chan struct{}
}

// newHostnameSet returns the set of the names that are published in q.
func newHostnameSet(q *queue.Queue) *hostnameSet { return &hostnameSet{queue: q} }

// Contains reports whether a node has the host name.
func (s *hostnameSet) Contains(name string) bool { return s.current().names[mail.Fold(name)] }

// current returns the cached names, reading them again if the store has changed.
func (s *hostnameSet) current() *hostnameSnapshot {
	if cached := s.cache.Load(); cached != nil {
		select {
		case <-cached.changed:
		default:
			return cached
		}
	}
	fresh := &hostnameSnapshot{names: map[string]bool{}, changed: s.queue.EntriesChanged()}
	for _, entry := range s.queue.ListEntries(hostnameKeyPrefix) {
		fresh.names[mail.Fold(entry.Value)] = true
	}
	s.cache.Store(fresh)
	return fresh
}

// hostnamePublisher keeps this node's host name in the shared key-value store.
//
// Every node thereby recognizes mail for the local accounts of the others. The entry outlives the node for a while,
// as its mail may.
type hostnamePublisher struct {
	Queue    *queue.Queue
	Hostname string
	Log      *slog.Logger
}

// Publish stores this node's host name in the replicated key-value store, unless the entry is up to date. A failure is
// only logged.
func (p hostnamePublisher) Publish(ctx context.Context) {
	key := hostnameKeyPrefix + p.Queue.Process().Node
	expiresAt := p.Queue.Now().Add(hostnameTTL)
	if entry, ok := p.Queue.GetEntry(key); ok && entry.Value == p.Hostname && expiresAt.Sub(entry.Until).Abs() < hostnameRenewAfter {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, hostnamePublishTimeout)
	defer cancel()
	if err := p.Queue.SetEntry(ctx, key, p.Hostname, expiresAt); err != nil {
		p.Log.Info("this node's host name has not reached the other nodes yet; retrying", "error", err)
	}
}

// Run calls Publish periodically until ctx ends.
func (p hostnamePublisher) Run(ctx context.Context) {
	for timeutil.Sleep(ctx, hostnameCheckInterval) {
		p.Publish(ctx)
	}
}
