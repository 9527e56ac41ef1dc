// Package worker runs delivery attempts: it claims the recipients of a job, sends the message to the next hop and
// commits the outcome. Each worker is a goroutine with one connection to one destination, and runs that
// destination's jobs in sequence.
//
// worker.go follows an attempt from top to bottom: run takes a job, runTask starts the attempt, deliver sends the
// message and carries out the steps that package failover chooses, and recordAsync commits the verdicts through
// Attempt.Record while the worker continues with the next job.
//
// Invariants (PROTOCOL 14 to 16, 25, 32):
//
//   - The final dot is written only after the attempt's Claimed event is committed and the fencing check
//     passes.
//   - The number of connections bounds the number of claims without a committed outcome.
//   - A dot whose reply is unknown is recorded as in doubt, so the history names every recipient who may get a
//     duplicate.
//   - A claim that sent no dot is returned.
//
// The Dispatcher creates the jobs. It also creates attempts for recipients that have no destination, so that their
// outcomes are recorded in the same way.
//
// Meters holds the delivery metrics, and is safe for concurrent use. The span that explains why a message has waited
// is written when the wait has ended, so the reason is reconstructed, and only for a trace that is being recorded.
package worker
