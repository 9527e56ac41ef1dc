// Package outcome decides the result of a delivery attempt for each recipient: delivered, deferred, or failed with a
// DSN. Judge turns a transaction's replies into verdicts, Rules.Schedule applies the retry rules, and Rules.Events
// produces the events to commit. These steps have no clock or shared state, and send nothing.
//
// RunThaw releases or expires frozen messages, which the relay itself has put on hold, after a configured time. It
// uses one goroutine per shard, and never touches messages that an operator holds.
package outcome
