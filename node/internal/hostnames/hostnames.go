// Package hostnames shares the host names of a cluster's nodes, so that every node recognizes mail for the local
// accounts of the others. Each node keeps its name in the shared key-value store. The entry outlives the node for a
// while, as its mail may.
package hostnames

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"quorumta/internal/system/ctxtime"
	"quorumta/mail"
	"quorumta/queue"
)

const (
	// prefix and a node's name are the key of its entry.
	prefix = "hostname/"
	// An entry expires after lifetime, and is renewed once it is older than renewAfter.
	lifetime   = 7 * 24 * time.Hour
	renewAfter = 24 * time.Hour
	// checkInterval is how often a node checks its entry.
	checkInterval = time.Minute
	// publishTimeout limits how long Publish waits. The store keeps trying to commit the entry afterward.
	publishTimeout = 2 * time.Second
)

// Set is the host names of all nodes. It implements policy.NameSet.
type Set struct {
	queue *queue.Queue
	cache atomic.Pointer[snapshot]
}

// snapshot holds the names until changed is closed.
type snapshot struct {
	names   map[string]bool
	changed <-chan struct{}
}

// New returns the set of the names that are published in q.
func New(q *queue.Queue) *Set { return &Set{queue: q} }

// Contains reports whether a node has the host name.
func (s *Set) Contains(name string) bool { return s.current().names[mail.Fold(name)] }

// current returns the cached names, reading them again if the store has changed.
func (s *Set) current() *snapshot {
	if cached := s.cache.Load(); cached != nil {
		select {
		case <-cached.changed:
		default:
			return cached
		}
	}
	fresh := &snapshot{names: map[string]bool{}, changed: s.queue.NotesChanged()}
	for _, note := range s.queue.Notes(prefix) {
		fresh.names[mail.Fold(note.Value)] = true
	}
	s.cache.Store(fresh)
	return fresh
}

// Publisher maintains the entry of this node.
type Publisher struct {
	Queue    *queue.Queue
	Hostname string
	Log      *slog.Logger
}

// Publish stores the entry unless it is up to date.
func (p Publisher) Publish(ctx context.Context) {
	key := prefix + p.Queue.Process().Node
	until := p.Queue.Time().Add(lifetime)
	if note, ok := p.Queue.LookupNote(key); ok && note.Value == p.Hostname && until.Sub(note.Until).Abs() < renewAfter {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	if err := p.Queue.Note(ctx, key, p.Hostname, until); err != nil {
		p.Log.Info("this node's host name has not reached the other nodes yet; retrying", "error", err)
	}
}

// Renew calls Publish periodically until ctx ends.
func (p Publisher) Renew(ctx context.Context) {
	for ctxtime.Sleep(ctx, checkInterval) {
		p.Publish(ctx)
	}
}
