package state

import (
	"time"

	"quorumta/queue/event"
)

// suspend suspends all queued messages. It increments era, the number of the latest suspension, which ends all earlier
// exemptions. It writes only the shard's row, because each era has its own due index.
func (ap *entryApplier) suspend(e *event.Suspended, at time.Time) Result {
	ap.shard.suspension = Suspension{At: at, By: e.By, Backup: e.Backup}
	ap.shard.era++
	ap.shard.counts.Exempt = 0
	ap.shard.counts.ExemptHeld = 0
	return Applied
}

// resume ends the suspension of the shard.
func (ap *entryApplier) resume() Result {
	if !ap.shard.suspends(0) {
		return Stale
	}
	ap.shard.suspension = Suspension{}
	return Applied
}

// ReadSuspension returns the shard's suspension and whether it is in effect.
func ReadSuspension(r Reader) (Suspension, bool) {
	s := readShard(r)
	s.suspension.At = TimelineOf(r).ToWall(s.suspension.At)
	return s.suspension, s.suspends(0)
}

// CountHeld returns the number of messages that are held or suspended, and the number that are suspended.
func CountHeld(r Reader) (held, suspended uint64) {
	s := readShard(r)
	if !s.suspends(0) {
		return s.counts.Held, 0
	}
	suspended = s.counts.Messages - s.counts.Exempt
	return suspended + s.counts.ExemptHeld, suspended
}

// activeEras returns the eras (suspension numbers) whose due indexes are eligible for delivery. During a suspension
// that is only the current one, which indexes the exempt messages. Otherwise it is all of them.
func (s *shardRow) activeEras() []uint32 {
	if s.suspends(0) {
		return []uint32{s.era}
	}
	eras := make([]uint32, s.era+1)
	for i := range eras {
		eras[i] = uint32(i)
	}
	return eras
}
