// Package deadletter decides how long the content of failed mail is retained.
//
// The state retains a message from its first failure, as state.Undelivered, until an event ends that. A shard's
// leader proposes these events: when it finds that a bounce has ended, when a dead letter has expired, and when
// the shard retains too much mail of untrusted clients. A leader that does nothing therefore loses nothing, and the
// limits are not part of the log format.
package deadletter
