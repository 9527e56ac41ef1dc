package intake

import (
	"context"
	"time"

	"quorumta/mail"
)

// Homes is the former name of OwnerShards.
//
// Deprecated: Use [OwnerShards].
type Homes = OwnerShards

// Homes is the former name of RankOwners.
//
// Deprecated: Use [Fingerprint.RankOwners].
func (f *Fingerprint) Homes(shards []uint16) []uint16 { return f.RankOwners(shards) }

// Named is the former name of IsIdempotencyKey.
//
// Deprecated: Use [Fingerprint.IsIdempotencyKey].
func (f *Fingerprint) Named() bool { return f.IsIdempotencyKey() }

// Repeated is the former name of IsDuplicate.
//
// Deprecated: Use [Fingerprint.IsDuplicate].
func (f *Fingerprint) Repeated() bool { return f.IsDuplicate() }

// BeginOnce is the former name of BeginDeduplicated.
//
// Deprecated: Use [Intake.BeginDeduplicated].
func (in *Intake) BeginOnce(ctx context.Context, f *Fingerprint, prefix func(mail.MessageID) []byte) (*Upload, error) {
	return in.BeginDeduplicated(ctx, f, prefix)
}

// Strain is the former name of CommitLatency.
//
// Deprecated: Use [Intake.CommitLatency].
func (in *Intake) Strain() time.Duration { return in.CommitLatency() }

// ErrTreatments is the former name of ErrPolicyActions.
//
// Deprecated: Use [ErrPolicyActions].
const ErrTreatments = ErrPolicyActions

// ErrUnsettled is the former name of ErrCommitUnknown.
//
// Deprecated: Use [ErrCommitUnknown].
const ErrUnsettled = ErrCommitUnknown
