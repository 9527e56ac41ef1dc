package office

import (
	"context"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Office is the former name of Leader.
//
// Deprecated: Use [Leader].
type Office = Leader

// ErrNotInOffice is the former name of ErrLeadershipLost.
//
// Deprecated: Use [ErrLeadershipLost].
var ErrNotInOffice = ErrLeadershipLost

// AskContent is the former name of EncodeContentRequest.
//
// Deprecated: Use [EncodeContentRequest].
func AskContent(id mail.MessageID, n uint32) []byte { return EncodeContentRequest(id, n) }

// Known is the former name of CheckFormatVersion.
//
// Deprecated: Use [CheckFormatVersion].
func Known(level int, g event.Group) error { return CheckFormatVersion(level, g) }

// Begin is the former name of BeginClaim.
//
// Deprecated: Use [Leader.BeginClaim].
func (l *Leader) Begin(id mail.MessageID, recipients []uint32) (*PendingClaim, error) {
	return l.BeginClaim(id, recipients)
}

// Far is the former name of HasDistantReplicas.
//
// Deprecated: Use [Leader.HasDistantReplicas].
func (l *Leader) Far() bool { return l.HasDistantReplicas() }

// Goes is the former name of IsDeliverable.
//
// Deprecated: Use [Leader.IsDeliverable].
func (l *Leader) Goes(m *state.Message) bool { return l.IsDeliverable(m) }

// Outdated is the former name of ExpiryEvents.
//
// Deprecated: Use [Leader.ExpiryEvents].
func (l *Leader) Outdated(now time.Time) []event.Event { return l.ExpiryEvents(now) }

// Same is the former name of IsUnchanged.
//
// Deprecated: Use [Leader.IsUnchanged].
func (l *Leader) Same(m *state.Message, recipients []uint32) bool {
	return l.IsUnchanged(m, recipients)
}

// Settle is the former name of ResolveOrphanedClaims.
//
// Deprecated: Use [Leader.ResolveOrphanedClaims].
func (l *Leader) Settle(ctx context.Context) time.Duration { return l.ResolveOrphanedClaims(ctx) }

// TakeoverTime is the former name of FailoverTime.
//
// Deprecated: Use [Leader.FailoverTime].
func (l *Leader) TakeoverTime(m *state.Message) (at time.Time, ok bool) {
	return l.FailoverTime(m)
}

// Unsettled is the former name of WithheldMessages.
//
// Deprecated: Use [WithheldMessages].
type Unsettled = WithheldMessages

// Claiming is the former name of PendingClaim.
//
// Deprecated: Use [PendingClaim].
type Claiming = PendingClaim

// Operated is the former name of OperatorChanges.
//
// Deprecated: Use [Leader.OperatorChanges].
func (l *Leader) Operated() <-chan struct{} { return l.OperatorChanges() }

// ErrElsewhere is the former name of ErrLocalCopyDamaged.
//
// Deprecated: Use [ErrLocalCopyDamaged].
var ErrElsewhere = ErrLocalCopyDamaged
