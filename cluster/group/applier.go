package group

// View reads a shard's state. It panics if the store cannot be read, because a node that cannot read its own
// state must not continue.
type View interface {
	// Get returns the value of key. The caller may retain it but must not modify it.
	Get(key []byte) (value []byte, ok bool)
	// Scan calls f for the keys in [lo, hi) in ascending order until f returns false. A nil hi means the end
	// of the shard. key and value are valid only during the call.
	Scan(lo, hi []byte, f func(key, value []byte) bool)
}

// Batch collects the effects of entries. Its associated View sees them immediately, and they are stored
// atomically with the applied index.
type Batch interface {
	Set(key, value []byte)
	// Insert is like Set, for a key that is known not to exist.
	Insert(key, value []byte)
	Delete(key []byte)
	// DeleteRange deletes the keys in [lo, hi).
	DeleteRange(lo, hi []byte)
}

// Entry is one committed log entry.
type Entry struct {
	Index uint64
	// Term is the entry's Raft term, which may differ from the term in which its proposer made the decision
	// (PROTOCOL 14).
	Term uint64
	// Data is valid until Apply returns.
	Data []byte
}

// Result is the machine's verdict on one group of an entry. It is part of the
// running digest, so it must be the same on every replica.
type Result uint8

// Applier is a deterministic state machine.
type Applier interface {
	// Apply applies one entry. It is called from one goroutine, in log order, and must depend only on view and
	// entry. A panic stops the shard, not the node.
	Apply(view View, batch Batch, entry Entry) []Result
	// Skipped is called in place of Apply for an entry that is skipped because it panics (PROTOCOL 22). It puts on
	// hold whatever the entry affects, as far as that can be determined. The results go to the entry's proposer.
	Skipped(view View, batch Batch, entry Entry) []Result
	// Publish is called from the goroutine that calls Apply, once all effects so far are visible in new views. Only
	// then may the machine tell other goroutines to read them.
	Publish()
	// Restored is called when a snapshot has replaced the state, so that the machine can invalidate its caches. No
	// entry is being applied meanwhile.
	Restored()
}
