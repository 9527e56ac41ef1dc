// Package rates applies rate limits to inbound mail, keyed by login, sender, client or any other template.
// Time windows are counted cluster-wide by Counters, and open connections per node. A Table is read-only after
// construction and safe for concurrent use.
package rates
