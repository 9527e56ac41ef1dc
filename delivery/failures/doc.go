// Package failures is the cluster-wide table of failing hosts and recipient addresses: since when they fail,
// why, and when they are retried. A node defers mail for a host whose failure it has seen itself, or two other
// nodes have, until any node succeeds.
//
// The table is soft state (PROTOCOL 35). Each node broadcasts its updates, and fetches the table from a peer
// at startup. Only the timing of attempts depends on it: a lost entry costs one more failed attempt. A Table
// is safe for concurrent use.
package failures
