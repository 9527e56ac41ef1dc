package smtp

import "context"

// Looks is the former name of Inspection.
//
// Deprecated: Use [Inspection].
type Looks = Inspection

// Named is the former name of ReplayedRecipient.
//
// Deprecated: Use [ReplayedRecipient].
type Named = ReplayedRecipient

// Ended is the former name of WithOutcome.
//
// Deprecated: Use [Recorded.WithOutcome].
func (r *Recorded) Ended(outcome ReplayedRecipient) *Replayed { return r.WithOutcome(outcome) }

// Play is the former name of Replay.
//
// Deprecated: Use [Replayer.Replay].
func (r *Replayer) Play(ctx context.Context, m *Recorded) *Replayed { return r.Replay(ctx, m) }

// AtEnd is the former name of OnDisconnect.
//
// Deprecated: Use [Mail.OnDisconnect].
func (m *Mail) AtEnd(f func()) { m.OnDisconnect(f) }
