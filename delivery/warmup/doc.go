// Package warmup limits the mail sent from a new IP address to a number of recipients per day and provider,
// and raises the limit after each good day. Days are in UTC.
//
// Each node writes its own shared key-value entry (note) per address and provider, with the day's limit and
// its counters, and sums the entries of all nodes. A dead node's counts therefore persist. A recipient is
// counted in the entry before it is assigned, so a crash can overcount a little but never undercounts.
// The first node to see a new day derives its limit from the previous day's
// counters, and the others adopt it from that node's entry.
//
// Entries take a moment to propagate. So that the nodes cannot exceed the limit meanwhile, each recipient is
// also reserved at a cluster-wide counter. A Tracker is safe for concurrent use.
package warmup
