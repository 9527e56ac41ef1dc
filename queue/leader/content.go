package leader

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/content"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

var (
	// ErrNotFound means that the message is neither queued nor in the history.
	ErrNotFound = errors.New("no such message")
	// ErrDamaged means that the stored content does not match its digest.
	ErrDamaged = errors.New("stored content is damaged")
	// ErrLocalCopyDamaged means that the content is corrupt on this node. The next attempt will read it from a node
	// with an intact copy.
	ErrLocalCopyDamaged = errors.New("the content is corrupt on this node")
)

const (
	// contentMethod is the RPC method that ServeContent serves.
	contentMethod = "queue.content"
	// ContentRPC is contentMethod with its request and response types.
	ContentRPC rpc.Method[rpc.Raw, rpc.Raw] = contentMethod
	// fetchTimeout limits a request to one replica for one part.
	fetchTimeout = 2 * time.Second
)

// partRef identifies one part of a message's content.
type partRef struct {
	ID mail.MessageID `json:"id"`
	N  uint32         `json:"n"`
}

// Content loads a queued message and returns a reader for its content, as OpenContent does, and the content's size.
func (l *Leader) Content(id mail.MessageID) (io.ReadCloser, int64, error) {
	m, ok := l.Message(id)
	if !ok {
		return nil, 0, fmt.Errorf("%w: %s", ErrNotFound, id)
	}
	r, err := l.OpenContent(&m.Accepted)
	return r, m.Accepted.Size, err
}

// OpenContent returns a reader for the content of a queued message. The digest is verified before the first byte of a
// single-part message is returned, and otherwise before the last part. After a read error the final dot must
// not be sent.
//
// Missing or corrupt content is fetched from another replica. If none has an intact copy, the message is held,
// never bounced, and the error is ErrDamaged (PROTOCOL 13). After ErrLocalCopyDamaged, the next attempt reads the
// intact copy. After encryption.ErrNoKey the message is intact, and must wait.
func (l *Leader) OpenContent(a *event.Accepted) (io.ReadCloser, error) {
	if a.IsEncrypted() {
		return l.openEncrypted(a)
	}
	if a.Parts > 0 {
		repair := func(partSums []content.Sum) ([]byte, error) { return l.repairLastPart(a, partSums) }
		return l.opt.Digests.NewReader(a.Parts, a.Digest, l.partLoader(a), repair), nil
	}
	matchesDigest := func(b []byte) bool { return l.opt.Digests.Matches(b, a.Digest) }
	b, ok := l.readPart(partRef{a.ID, 0}, matchesDigest)
	if !ok {
		return nil, l.holdDamaged(a)
	}
	return io.NopCloser(bytes.NewReader(b)), nil
}

// partLoader returns a function that loads one part of the message at a time, so that no store snapshot stays
// open while a slow host receives it.
func (l *Leader) partLoader(a *event.Accepted) func(uint32) ([]byte, error) {
	source := l.intactCopies.nodeFor(a.ID)
	return func(n uint32) ([]byte, error) {
		p := partRef{a.ID, n}
		if source != "" {
			if b, err := l.fetchPart(source, p); err == nil && len(b) > 0 {
				return b, nil
			}
		}
		if b, ok := l.readPart(p, func(b []byte) bool { return len(b) > 0 }); ok {
			return b, nil
		}
		return nil, l.holdDamaged(a)
	}
}

// repairLastPart finds a node with an intact copy of the content. It returns that node's last part if the
// parts already returned were correct, and otherwise ErrLocalCopyDamaged.
func (l *Leader) repairLastPart(a *event.Accepted, partSums []content.Sum) ([]byte, error) {
	l.opt.Log.Error("message content is corrupt on this node; fetching it from another replica", "id", a.ID)
	for _, node := range l.opt.Members.Holders(l.shard) {
		load := func(n uint32) ([]byte, error) { return l.fetchPart(node, partRef{a.ID, n}) }
		sums, last, ok := content.Verify(a.Parts, a.Digest, load)
		if !ok {
			continue
		}
		l.intactCopies.set(a.ID, node)
		if slices.Equal(sums[:len(partSums)], partSums) {
			return last, nil
		}
		return nil, fmt.Errorf("message %s: %w, but intact on %s", a.ID, ErrLocalCopyDamaged, node)
	}
	return nil, l.holdDamaged(a)
}

// maxIntactCopies limits the size of intactCopies.
const maxIntactCopies = 1024

// intactCopies maps locally corrupt messages to a node with an intact copy. It is safe for concurrent use.
type intactCopies struct {
	mu    sync.Mutex
	nodes map[mail.MessageID]string
}

// set records that the node has an intact copy of the message.
func (c *intactCopies) set(id mail.MessageID, node string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.nodes == nil || len(c.nodes) >= maxIntactCopies {
		c.nodes = map[mail.MessageID]string{} // evicted entries can be found again
	}
	c.nodes[id] = node
}

// nodeFor returns the node with an intact copy of the message, or "".
func (c *intactCopies) nodeFor(id mail.MessageID) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nodes[id]
}

// readPart returns a copy of the part that satisfies valid, from the local replica or another one.
func (l *Leader) readPart(p partRef, valid func([]byte) bool) ([]byte, bool) {
	b, found := l.readLocalPart(p)
	if found && valid(b) {
		return b, true
	}
	if _, queued := l.Message(p.ID); !queued {
		return nil, false
	}
	b, found, stored := l.readStoredPart(p)
	if found && valid(b) {
		return b, true
	}
	if stored {
		l.opt.Log.Error("message content is missing or corrupt on this node; fetching it from another replica", "id", p.ID, "part", p.N, "found", found)
	}
	for _, node := range l.opt.Members.Holders(l.shard) {
		if b, err := l.fetchPart(node, p); err == nil && valid(b) {
			return b, true
		}
	}
	return nil, false
}

// readLocalPart reads a part from this node's replica.
func (l *Leader) readLocalPart(p partRef) ([]byte, bool) {
	v := l.opt.View(l.shard)
	defer v.Close()
	return state.Content(v, p.ID, p.N)
}

// readStoredPart is like readLocalPart, but also reports whether the same snapshot of the store has the message. The row
// cache shows a message before the store has committed its entry, so only then does a missing part mean damage.
func (l *Leader) readStoredPart(p partRef) (b []byte, found, stored bool) {
	v := l.opt.View(l.shard)
	defer v.Close()
	snapshot := struct{ state.Reader }{v} // hides the cache
	_, stored = state.Load(snapshot, p.ID)
	b, found = state.Content(snapshot, p.ID, p.N)
	return b, found, stored
}

// EncodeContentRequest encodes a request to ServeContent for part n of a message.
func EncodeContentRequest(id mail.MessageID, n uint32) []byte {
	request, _ := json.Marshal(partRef{id, n}) // cannot fail for a string and a number
	return request
}

// fetchPart reads a part from another node's replica.
func (l *Leader) fetchPart(node string, p partRef) ([]byte, error) {
	ctx, cancel := context.WithTimeout(l.ctx, fetchTimeout)
	defer cancel()
	return ContentRPC.Call(ctx, l.opt.Members.Call, node, EncodeContentRequest(p.ID, p.N))
}

// ServeContent returns the part of a message's content that the request names.
func ServeContent(view func(shard uint16, f func(state.Reader)) error, request []byte) ([]byte, error) {
	var p partRef
	if err := json.Unmarshal(request, &p); err != nil {
		return nil, fmt.Errorf("cannot decode the request from another node: %w", err)
	}
	var b []byte
	found := false
	if err := view(p.ID.Shard(), func(r state.Reader) { b, found = state.Content(r, p.ID, p.N) }); err != nil {
		return nil, err
	}
	if !found {
		return nil, ErrNotFound
	}
	return b, nil
}

// holdDamaged holds a message whose content is unreadable and returns ErrDamaged, or returns ErrNotFound if it
// has completed.
func (l *Leader) holdDamaged(a *event.Accepted) error {
	if _, queued := l.Message(a.ID); !queued {
		return fmt.Errorf("%w: %s has already left the queue", ErrNotFound, a.ID)
	}
	if l.IsReadOnly() { // only the leader's replica is known to be complete
		return fmt.Errorf("message %s: %w", a.ID, ErrLocalCopyDamaged)
	}
	l.opt.Counters.Damaged.Add(l.ctx, 1)
	l.opt.Log.Error("message content is corrupt on every reachable replica; the message has been put on hold", "id", a.ID)
	held := &event.Held{By: "quorumta", Reason: "the stored content is damaged"}
	l.writer.Add(event.Group{ID: a.ID, Events: []event.Event{held}}, func(batch.Verdict) {})
	return fmt.Errorf("message %s: %w", a.ID, ErrDamaged)
}
