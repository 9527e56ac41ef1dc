package queue

import (
	"context"
	"time"

	"quorumta/queue/event"
	"quorumta/queue/kv"
	"quorumta/queue/state"
)

// newNotes creates the shared key-value store.
func (q *Queue) newNotes() *kv.Store {
	return kv.New(kv.Options{
		Members:  q.members,
		Leaders:  q.members,
		Shards:   &q.shards,
		Replicas: &q.shards,
		Draw:     q.newMessageID,
		Known:    q.checkFormatVersion,
		Clock:    q.clock,
		Reported: q.node.LeaderChecksum,
	})
}

// Note stores a shared key-value entry, replacing any other with the same key. It expires at until, or never
// if that is zero. Note waits up to ten seconds for the commit. After kv.ErrLocalOnly or ErrTooNew the entry is in
// effect on this node only, which keeps trying to commit it. After any other error it has no effect.
func (q *Queue) Note(ctx context.Context, key, value string, until time.Time) error {
	return q.notes.Put(ctx, state.Entry{Key: key, Value: value, Until: until})
}

// NoteBy is Note for an operator's action: the entry carries By and Why, and is recorded in the history.
func (q *Queue) NoteBy(ctx context.Context, n state.Entry) error { return q.notes.Put(ctx, n) }

// Unnote deletes a shared key-value entry. It waits and fails as Note does. If by is set, the deletion is
// recorded in the history.
func (q *Queue) Unnote(ctx context.Context, key, by, reason string) error {
	return q.notes.Remove(ctx, key, by, reason)
}

// Notes returns the shared entries with a key prefix from this node's cache, sorted by key.
func (q *Queue) Notes(prefix string) []state.Entry { return q.notes.List(prefix) }

// EachNote calls f for each shared entry that Notes would return.
func (q *Queue) EachNote(prefix string, f func(key, value string, until time.Time)) {
	for _, n := range q.notes.List(prefix) {
		f(n.Key, n.Value, n.Until)
	}
}

// NoteUsage returns how much of its budget each class of shared entries uses, and each application within it.
func (q *Queue) NoteUsage() []kv.Usage { return q.notes.Usage() }

// NoteBudgetsApply reports whether the cluster's format version has budgets for shared entries.
func (q *Queue) NoteBudgetsApply() bool { return q.o.Level() >= event.ApplicationsVersion }

// NoteCapacity returns the maximum number of shared entries that the cluster can store until NoteBudgetsApply.
func (q *Queue) NoteCapacity() int { return len(q.members.Shards()) * state.MaxEntries }

// LookupNote returns the shared entry with the key from this node's cache.
func (q *Queue) LookupNote(key string) (state.Entry, bool) { return q.notes.Get(key) }

// NotesChanged returns a channel that is closed at the next change to the shared entries. Expiry does not
// count as a change.
func (q *Queue) NotesChanged() <-chan struct{} { return q.notes.Changed() }

// NotesKnown reports whether this node has loaded, from the leaders of all shards, the shared entries that
// were committed when it started.
func (q *Queue) NotesKnown() bool { return q.notes.Loaded() }
