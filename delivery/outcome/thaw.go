package outcome

import (
	"context"
	"time"

	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/queue/state"
)

const (
	// thawScanInterval is how often held messages are checked.
	thawScanInterval = time.Minute
	// Held messages are read heldPageSize at a time, with heldPageDelay between pages, so that a large queue is not
	// read in one burst.
	heldPageSize, heldPageDelay = 500, 50 * time.Millisecond
)

// Holder is the HeldBy value for damaged messages, which must never bounce (PROTOCOL 13).
const Holder = "quorumta"

// Freezer is the HeldBy value for undeliverable messages that the relay froze. It distinguishes them from an
// operator's hold.
const Freezer = "quorumta freeze"

// FreezeRules configures the handling of frozen messages, modeled on Exim. It does not apply to an operator's hold.
type FreezeRules struct {
	// FreezeDSNs freezes a failed message with a null sender instead of discarding it, unless it is older than
	// IgnoreAfter.
	FreezeDSNs  bool
	IgnoreAfter time.Duration
	// ThawAfter is how long a frozen message with a sender is held before it is retried. ExpireAfter is the age
	// at which a frozen message fails, with a DSN if it has a sender. 0 means never.
	ThawAfter, ExpireAfter time.Duration
}

// HeldLister is the part of the shard's active leader that this package uses. It is not called concurrently.
type HeldLister interface {
	// HeldMessages returns a page of held messages after the given ID, and the cursor for the next page.
	HeldMessages(after mail.MessageID, limit int) (held []state.HeldMessage, next mail.MessageID)
	// Now returns the shard's time.
	Now() time.Time
}

// ThawOptions configure RunThaw.
type ThawOptions struct {
	Leader HeldLister
	// Rules returns the current settings. If neither ThawAfter nor ExpireAfter is set, no messages are read.
	Rules func() FreezeRules
	// ClockTrusted reports whether the clock is reliable enough to expire messages.
	ClockTrusted func() bool
	// Release retries a message. Expire fails its remaining recipients.
	Release func(mail.MessageID)
	Expire  func(*state.Message)
}

// RunThaw periodically thaws or expires the shard's frozen messages until ctx is canceled.
func RunThaw(ctx context.Context, o ThawOptions) {
	for timeutil.Sleep(ctx, thawScanInterval) {
		f := o.Rules()
		if (f.ThawAfter == 0 && f.ExpireAfter == 0) || !o.ClockTrusted() {
			continue
		}
		for after, more := mail.MessageID(""), true; more; more = after != "" && timeutil.Sleep(ctx, heldPageDelay) {
			var held []state.HeldMessage
			held, after = o.Leader.HeldMessages(after, heldPageSize)
			for _, h := range held {
				o.thawOrExpire(h, f)
			}
		}
	}
}

// thawOrExpire fails or releases a held message if it has reached the corresponding time limit in f.
func (o *ThawOptions) thawOrExpire(h state.HeldMessage, f FreezeRules) {
	m := h.Message
	now := o.Leader.Now()
	frozen := m.HeldBy == Freezer
	switch {
	case frozen && f.ExpireAfter > 0 && now.Sub(m.At) >= f.ExpireAfter:
		o.Expire(m)
	case (frozen || m.HeldBy == Holder) && f.ThawAfter > 0 && !m.Accepted.Envelope.From.IsNull() && now.Sub(h.Since) >= f.ThawAfter:
		o.Release(m.Accepted.ID)
	}
}
