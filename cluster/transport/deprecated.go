package transport

import (
	"time"

	"github.com/hashicorp/raft"
)

// Over is the former name of Ended.
//
// Deprecated: Use [Lease.Ended].
func (l *Lease) Over(term uint64) bool { return l.Ended(term) }

// Runs is the former name of IsValid.
//
// Deprecated: Use [Lease.IsValid].
func (l *Lease) Runs(term uint64, now time.Time) bool { return l.IsValid(term, now) }

// Have is the former name of AnyAcknowledged.
//
// Deprecated: Use [Progress.AnyAcknowledged].
func (p *Progress) Have(term, index uint64, followers []raft.ServerID) bool {
	return p.AnyAcknowledged(term, index, followers)
}

// Keep is the former name of AnyKeepingUp.
//
// Deprecated: Use [Progress.AnyKeepingUp].
func (p *Progress) Keep(term, index uint64, followers []raft.ServerID, now time.Time, timeout time.Duration) bool {
	return p.AnyKeepingUp(term, index, followers, now, timeout)
}

// Distance is the former name of HeartbeatLatency.
//
// Deprecated: Use [Transport.HeartbeatLatency].
func (t *Transport) Distance(peer raft.ServerID, maxSilence time.Duration) (d time.Duration, ok bool) {
	return t.HeartbeatLatency(peer, maxSilence)
}

// Resign is the former name of StepDown.
//
// Deprecated: Use [Transport.StepDown].
func (t *Transport) Resign(term uint64) { t.StepDown(term) }

// Stand is the former name of SkipCampaignDelay.
//
// Deprecated: Use [Transport.SkipCampaignDelay].
func (t *Transport) Stand() { t.SkipCampaignDelay() }

// Standing is the former name of SnapshotPlaceholder.
//
// Deprecated: Use [SnapshotPlaceholder].
type Standing = SnapshotPlaceholder
