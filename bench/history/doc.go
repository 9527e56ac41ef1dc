// Package history generates backups that contain the history of millions of relayed messages, for
// search benchmarks.
//
// The events are applied by the production state machine, so a restored cluster looks as if it had relayed the
// messages.
package history
