// Package sink is a fast SMTP server for tests that records how often each message reached each recipient, and
// misbehaves on request.
//
// Messages are identified by their X-Bench-ID header. Those without one, such as DSNs, are counted as foreign.
package sink
