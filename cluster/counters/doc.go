// Package counters keeps cluster-wide counts and timestamps by key for a limited time, such as messages per
// hour or when a sender was first seen.
//
// They are held in memory, outside the Raft log, and are approximate. Counters is safe for concurrent use.
//
// # Ownership
//
// Keys are divided into buckets. For each bucket, the members are ordered by a hash of their names (rendezvous
// hashing). The first live member is the owner, and the second holds a copy. A node sends each operation to
// the owner, which decides, updates the copy and responds. Operations that arrive during an RPC are batched
// into the next one.
//
// # Failures and partitions
//
// A record has one row for each run of a node that has counted, and the numbers in a row only grow. Records
// can therefore be merged in any order and any number of times, which makes every change of owner harmless:
//
//   - If the owner dies, the copy is next in order and continues with all counts. Only what the dead node had
//     counted locally (see below) is lost.
//   - If a node joins or returns, the others send it the buckets of which it is the owner or copy, within
//     about a second. Until then it queries each key that it does not know.
//   - A node that was only stalled has outdated records. The copy's response to a count says so, and the owner
//     then decides again.
//   - During a partition each side counts separately, starting from what was known before. Afterward the rows
//     of both sides add up.
//   - The same applies if two nodes briefly both consider themselves the owner.
//
// An owner that does not respond in time is skipped for some seconds in favor of the next member, and as a
// last resort a node counts by itself and syncs with the owner later. An RPC without a response may have been
// executed and then counts twice, so a limit may be reached slightly early, but not late.
//
// # Local credit
//
// While a key is far from its limit, a node may count a small amount locally before contacting the owner
// again: 1% of the remaining capacity, divided by the number of members. All nodes together therefore exceed a
// limit by at most 1%, and generous limits do not cost an RPC per message.
//
// # Clocks
//
// The owner timestamps counts with the time on which the nodes agree. Clocks may still differ by a minute.
// When the owner changes, windows shift by the difference, but nothing is lost.
//
// # Memory
//
// The size of a bucket is limited. When it is full, the largest set loses the records that have used the least
// of their limit or expire soonest. A client that sends from a million addresses therefore cannot evict the
// counts of accounts.
package counters
