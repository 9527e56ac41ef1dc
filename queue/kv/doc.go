// Package kv is a shared key-value store with expiry times, replicated to all nodes. It holds operators'
// suspensions, destination state and fetched policies. An entry is called a note.
//
// A key's hash selects its owner shard. Every node caches all entries: it sees those of its own replicas as
// they are applied, and fetches what it lacks within a second when a leader reports another checksum. Reads
// therefore never block.
//
// A cache has a position in its shard's log, and only the shard's active leader can take it back. Each node saves
// the decisions among the entries (suspensions, routing overrides, suppressions, throttles and credentials) with that
// position, and obeys them after a restart until it learns of later ones (PROTOCOL 72).
//
// Each class of entries has its own budget in every shard, and so does each application within a class. The
// first segments of a key select them (state.AccountOf).
//
// If the owner shard is unavailable, a write takes effect on the local node, which reports that and commits it
// later. The newest committed write wins. A Store is safe for concurrent use.
package kv
