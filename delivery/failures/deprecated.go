package failures

import (
	"context"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
)

// By is the former name of Shifted.
//
// Deprecated: Use [Failure.Shifted].
func (f Failure) By(d time.Duration) Failure { return f.Shifted(d) }

// Behind is the former name of ClockLag.
//
// Deprecated: Use [Table.ClockLag].
func (t *Table) Behind(shard time.Time) time.Duration { return t.ClockLag(shard) }

// Expire is the former name of SetTTL.
//
// Deprecated: Use [Table.SetTTL].
func (t *Table) Expire(after time.Duration) { t.SetTTL(after) }

// Hear is the former name of HandleBatch.
//
// Deprecated: Use [Table.HandleBatch].
func (t *Table) Hear(ctx context.Context, batch Batch) (Batch, error) {
	return t.HandleBatch(ctx, batch)
}

// Named is the former name of FindByReply.
//
// Deprecated: Use [Table.FindByReply].
func (t *Table) Named(host string, reply mail.Reply) (f Failure, address string, ok bool) {
	return t.FindByReply(host, reply)
}

// OnBack is the former name of OnRecovery.
//
// Deprecated: Use [Table.OnRecovery].
func (t *Table) OnBack(f func(keys []Key)) { t.OnRecovery(f) }

// Together is the former name of Combined.
//
// Deprecated: Use [Table.Combined].
func (t *Table) Together(keys []Key) (f Failure, ok bool) { return t.Combined(keys) }

// Worked is the former name of RecordSuccess.
//
// Deprecated: Use [Table.RecordSuccess].
func (t *Table) Worked(key Key, related []Key) (failed bool) {
	return t.RecordSuccess(key, related)
}

// Learn is the former name of RecordFailingSince.
//
// Deprecated: Use [Table.RecordFailingSince].
func (t *Table) Learn(host string, since time.Time, kind event.ErrorKind, reply mail.Reply) {
	t.RecordFailingSince(host, since, kind, reply)
}

// Wait is the former name of SetNextRetry.
//
// Deprecated: Use [Table.SetNextRetry].
func (t *Table) Wait(keys []Key, next time.Time, expired bool) { t.SetNextRetry(keys, next, expired) }
