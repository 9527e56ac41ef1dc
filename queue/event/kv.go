package event

import "time"

// EntrySet stores a shared key-value entry, such as an operator's suspension, a destination's throttling state or
// a fetched policy. It replaces any entry with the same key. The group's ID is generated for this event, and
// identifies it in the history if By is set. (Level 3.)
type EntrySet struct {
	// Key is at most MaxEntryKeyBytes bytes, Value MaxEntryValueBytes.
	Key   string
	Value string
	// Until is the expiry time; zero means never.
	Until time.Time
	// By and Reason are the operator and the reason; "" for entries that nodes write themselves.
	By     string
	Reason string
	// Budget says which limits apply to the entry. (Level 11.)
	Budget Budget
	// Replaces, if not empty, makes the event rewrite an entry without changing its meaning. The event is stale
	// unless the entry has this value and was written at OriginalTime, and the entry keeps that time. (Level 12.)
	Replaces     string
	OriginalTime time.Time
	// FenceIndex, if not 0, makes the event stale if the shard has applied an EntriesFenced at this log index or later.
	// It is set for an entry that moves from another shard. (Level 15.)
	FenceIndex uint64
}

// WrittenAt returns the time of the entry that the event stores if it is applied at the given time.
func (e *EntrySet) WrittenAt(applied time.Time) time.Time {
	if e.Replaces != "" {
		return e.OriginalTime
	}
	return applied
}

// Budget selects the limits that apply to an EntrySet.
type Budget uint8

// The values of Budget.
const (
	// BudgetShared is one limit for all entries of a shard. It is ignored once the shard has applied another value.
	BudgetShared Budget = 0
	// BudgetOwn applies the budgets of the entry's class and application.
	BudgetOwn Budget = 1
	// BudgetExempt charges the entry but never rejects it, because it only moves from another shard.
	BudgetExempt Budget = 2
)

// EntryDeleted deletes a shared key-value entry. (Level 3.)
type EntryDeleted struct {
	Key string
	// Until is set if the entry is deleted because it expired. An entry with a different expiry time is kept.
	Until  time.Time
	By     string
	Reason string
}

// EntriesFenced stops the entries that are on their way from other shards, because an operator may have changed them
// since they were read (PROTOCOL 72). The group's ID only selects the shard. (Level 15.)
type EntriesFenced struct{}

// Size limits of a shared key-value entry, in bytes.
const (
	MaxEntryKeyBytes   = 512
	MaxEntryValueBytes = 64 << 10
)
