// Package site manages connections to destinations. A destination (Site) is the set of hosts, ports and TLS
// policy that receives mail for any number of domains. Limits, connections and failure history are kept per
// destination, so ten thousand domains at one provider share them.
//
// While none of its hosts can be used, a destination backs off exponentially and is then probed with one
// connection. Its concurrency grows while mail is accepted and shrinks when it refuses connections. Within that
// limit, a connection is added only if it is likely to raise throughput (growth.go).
//
// Each destination has one record (record.go) of what its sessions, its transactions, other nodes and periodic checks
// have shown. The record is polled, resumed and evicted as a whole, and the alerts about a hop read it.
//
// All state is local to the process. Losing it costs one failed attempt per destination. Set and Site are safe
// for concurrent use; a Set's lock is taken before a Site's.
package site
