package queue

import (
	"math"
	"sync/atomic"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// changeSlots is the number of counters in a changeLog. Five days have about 1,650 periods, and those that share a
// counter only cause each other needless scans.
const changeSlots = 4096

// changeLog records the last log entry that changed the messages of each period. The goroutine that applies the log
// writes to it before the change becomes visible, and any goroutine may read it.
type changeLog struct {
	// since is the last entry that may have changed all messages. It is 0 until an entry follows a start or a snapshot.
	since atomic.Uint64
	slots [changeSlots]atomic.Uint64
}

// slot returns the counter of a period.
func (l *changeLog) slot(p state.Period) *atomic.Uint64 {
	var number uint
	for i := range len(p) {
		number = number*37 + uint(p[i])
	}
	return &l.slots[number%changeSlots]
}

// record notes the changes that the groups of an entry may have made to a shard.
func (l *changeLog) record(shard uint16, index uint64, groups []event.Group) {
	if l.since.Load() == 0 {
		l.since.Store(index)
	}
	for _, g := range groups {
		l.recordMessage(g.ID, index)
		for _, e := range g.Events {
			if accepted, ok := e.(*event.Accepted); ok {
				l.recordMessage(accepted.ID, index)
			} else if changesAllMessages(shard, e) {
				l.since.Store(index)
			}
		}
	}
}

// recordMessage notes a change to a message. id may be empty.
func (l *changeLog) recordMessage(id mail.MessageID, index uint64) {
	if id != "" {
		l.slot(state.PeriodOf(id)).Store(index)
	}
}

// changesAllMessages reports whether an event changes the state or the times of messages that it does not name.
func changesAllMessages(shard uint16, e event.Event) bool {
	switch e := e.(type) {
	case *event.Suspended, *event.Resumed:
		return true
	case *event.EntrySet:
		return e.Key == state.TimelineKey(shard)
	case *event.EntryDeleted:
		return e.Key == state.TimelineKey(shard)
	}
	return false
}

// reset makes all changes up to the next entry unknown.
func (l *changeLog) reset() { l.since.Store(0) }

// lastChange returns an index after which no entry has changed the messages of a period.
func (l *changeLog) lastChange(p state.Period) uint64 {
	since := l.since.Load()
	if since == 0 {
		return math.MaxUint64
	}
	return max(since, l.slot(p).Load())
}
