package rates

import (
	"context"

	"quorumta/internal/policy"
	"quorumta/smtp/rules"
)

// Counts is the former name of HasLimit.
//
// Deprecated: Use [Table.HasLimit].
func (t *Table) Counts(unit Quantity) bool { return t.HasLimit(unit) }

// Leave is the former name of Release.
//
// Deprecated: Use [Table.Release].
func (t *Table) Leave(r Receipt) { t.Release(r) }

// Message is the former name of CountMessage.
//
// Deprecated: Use [Table.CountMessage].
func (t *Table) Message(ctx context.Context, size int64, f *policy.Facts) (d policy.Decision, receipt Receipt, notes []rules.LogEntry, err error) {
	return t.CountMessage(ctx, size, f)
}

// Note is the former name of Record.
//
// Deprecated: Use [Table.Record].
func (t *Table) Note(ctx context.Context, unit Quantity, n int64, f *policy.Facts) error {
	return t.Record(ctx, unit, n, f)
}

// Outcome is the former name of CountOutcome.
//
// Deprecated: Use [Table.CountOutcome].
func (t *Table) Outcome(ctx context.Context, failed bool, f *policy.Facts) error {
	return t.CountOutcome(ctx, failed, f)
}

// Settle is the former name of Correct.
//
// Deprecated: Use [Table.Correct].
func (t *Table) Settle(ctx context.Context, r Receipt, n int64) { t.Correct(ctx, r, n) }

// Taken is the former name of CorrectSize.
//
// Deprecated: Use [Table.CorrectSize].
func (t *Table) Taken(ctx context.Context, r Receipt, accepted bool, size int64) {
	t.CorrectSize(ctx, r, accepted, size)
}

// What is the former name of Quantity.
//
// Deprecated: Use [Quantity].
type What = Quantity

// Open is the former name of ConnectionCounter.
//
// Deprecated: Use [ConnectionCounter].
type Open = ConnectionCounter

// Set is the former name of CounterSetName.
//
// Deprecated: Use [CounterSetName].
func Set(rate string, unit Quantity) string { return CounterSetName(rate, unit) }
