package kv

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"quorumta/internal/rpc"
	"quorumta/queue/state"
)

const (
	callListEntries rpc.Method[listRequest, listResponse] = "queue.notes"
	// callSync makes a node fetch a shard's entries and save its decisions.
	callSync rpc.Method[uint16, struct{}] = "queue.notes.sync"
	// pageBytes is the cost of the entries in one response, which must stay below the size limit of an RPC.
	pageBytes = 4 << 20
)

// errNotSource is the response of a node that neither leads a shard nor knows later decisions than the caller.
var errNotSource = errors.New("this node is not the shard's active leader")

// listRequest asks for a shard's entries. Checksum is that of the caller's copy.
type listRequest struct {
	Shard    uint16 `json:"shard"`
	Checksum uint64 `json:"sum"`
	// Paged allows a partial response, and After is the last key of the previous one.
	Paged bool   `json:"paged,omitempty"`
	After []byte `json:"after,omitempty"`
	// Index is the log index of the caller's copy. With it, the response may have only the changes since then, or come
	// from a node other than the leader.
	Index *uint64 `json:"index,omitempty"`
}

// listResponse has the shard's entries, unless the checksums match. More is set if it is a page and not the last.
type listResponse struct {
	Unchanged bool        `json:"same,omitempty"`
	Entries   []wireEntry `json:"notes,omitempty"`
	More      bool        `json:"more,omitempty"`
	// Index and Checksum describe the sender's copy.
	Index    uint64 `json:"index,omitempty"`
	Checksum uint64 `json:"sum,omitempty"`
	// Incremental is set if Entries has only the changes since the caller's index.
	Incremental bool `json:"incremental,omitempty"`
	// OnlyDecisions is set if the sender is not the leader. Entries then has only the classes that are saved.
	OnlyDecisions bool `json:"decisions,omitempty"`
}

// wireEntry is a Change in a response or in the file. It uses bytes because JSON strings must be UTF-8. Times are
// milliseconds since 1970, or 0.
type wireEntry struct {
	Key        []byte `json:"key"`
	Value      []byte `json:"value"`
	By         []byte `json:"by,omitempty"`
	Reason     []byte `json:"why,omitempty"`
	At         int64  `json:"at"`
	Until      int64  `json:"until,omitempty"`
	IsDeletion bool   `json:"deleted,omitempty"`
}

// Handlers returns the RPC handlers, by method name.
func (b *Store) Handlers() map[string]rpc.Handler {
	handlers := rpc.Handlers{}
	callListEntries.Handle(handlers, b.serveList)
	callSync.Handle(handlers, b.serveSync)
	return handlers
}

// serveSync implements callSync.
func (b *Store) serveSync(ctx context.Context, shard uint16) (struct{}, error) {
	b.syncShard(ctx, shard)
	b.awaitSave(ctx)
	return struct{}{}, nil
}

// serveList serves callListEntries. It returns the selected changes in key order, up to about pageBytes if the caller pages.
// A leader synchronizes the shard first.
func (b *Store) serveList(ctx context.Context, q listRequest) (listResponse, error) {
	_, isLeader := b.o.Leaders.Term(q.Shard)
	if isLeader {
		b.syncShard(ctx, q.Shard)
	}
	response, changes, err := b.selectChanges(q, isLeader)
	var size uint64
	for _, key := range slices.Sorted(maps.Keys(changes)) {
		response.More = q.Paged && size >= pageBytes
		if response.More {
			break
		}
		c := changes[key]
		size += c.Cost()
		response.Entries = append(response.Entries, encodeChange(c))
	}
	return response, err
}

// selectChanges returns the response to a request, and separately its entries from the requested page on.
func (b *Store) selectChanges(q listRequest, isLeader bool) (listResponse, map[string]Change, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.cacheLocked(q.Shard)
	response := listResponse{Index: s.index, Checksum: s.checksum, OnlyDecisions: !isLeader || !s.mirrorsReplica()}
	knowsMore := s.verified && q.Index != nil && s.index > *q.Index && s.checksum != q.Checksum
	changes := map[string]Change{}
	switch {
	case response.OnlyDecisions && !knowsMore:
		return listResponse{}, nil, errNotSource
	case !response.OnlyDecisions && q.Index != nil && len(q.After) == 0 && s.canListChangesAfter(*q.Index):
		response.Incremental = true
		for _, c := range s.changesAfter(*q.Index) {
			changes[c.Key] = c.Change
		}
	case s.checksum == q.Checksum:
		response.Unchanged = true
	default:
		for key, n := range s.entries {
			if key > string(q.After) && (!response.OnlyDecisions || isSaved(key)) {
				changes[key] = Change{Entry: n}
			}
		}
	}
	return response, changes, nil
}

// canListChangesAfter reports whether all changes after a log index are known, and fit in one response.
func (s *shardCache) canListChangesAfter(index uint64) bool {
	var size uint64
	for _, c := range s.changesAfter(index) {
		size += c.Cost()
	}
	return index >= s.recentAfter && size < pageBytes
}

// encodeChange converts a change for a response or the file.
func encodeChange(c Change) wireEntry {
	w := wireEntry{Key: []byte(c.Key), Value: []byte(c.Value), By: []byte(c.By), Reason: []byte(c.Reason), At: c.At.UnixMilli(), IsDeletion: c.isDeletion}
	if !c.Until.IsZero() {
		w.Until = c.Until.UnixMilli()
	}
	return w
}

// decodeChanges converts the results of encodeChange to a map by key.
func decodeChanges(list []wireEntry) map[string]Change {
	all := make(map[string]Change, len(list))
	for _, w := range list {
		n := state.Entry{Key: string(w.Key), Value: string(w.Value), By: string(w.By), Reason: string(w.Reason), At: time.UnixMilli(w.At).UTC()}
		if w.Until != 0 {
			n.Until = time.UnixMilli(w.Until).UTC()
		}
		all[n.Key] = Change{Entry: n, isDeletion: w.IsDeletion}
	}
	return all
}
