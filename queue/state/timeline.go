package state

import (
	"encoding/binary"
	"slices"
	"strconv"
	"time"

	"quorumta/queue/event"
)

const (
	// TimelinePrefix starts the key of the shared entry that stores a shard's Timeline.
	TimelinePrefix = "timeline/"
	// maxCorrections limits the length of a Timeline. The oldest correction is dropped first.
	maxCorrections = 16
)

// Timeline converts between a shard's timestamps and wall-clock time (PROTOCOL 20).
//
// Timestamps never go back, so a clock that was ahead leaves them in the future. The leader then
// records a correction, and timestamps advance at half speed until the wall clock has caught up
// with them. Applying the log uses only timestamps. Load, History and Due return wall-clock time.
//
// The zero value is the identity. A Timeline is immutable.
type Timeline struct{ corrections []correction }

// correction says that the timestamps had reached stamp when the time was wall. Both are
// milliseconds since 1970. Lower timestamps were written before the correction.
type correction struct{ stamp, wall int64 }

// skew returns how far the timestamps were ahead at the correction, in milliseconds.
func (c correction) skew() int64 { return c.stamp - c.wall }

// end is the moment at which timestamps and wall-clock time agree again.
func (c correction) end() int64 { return c.stamp + c.skew() }

// toWall converts a timestamp that is at least c.stamp.
func (c correction) toWall(stamp int64) int64 { return min(c.wall+2*(stamp-c.stamp), stamp) }

// toStamp converts a time that is at least c.wall, and rounds down.
func (c correction) toStamp(wall int64) int64 { return max(c.stamp+(wall-c.wall)/2, wall) }

// fromMilli converts milliseconds since 1970 to a UTC time.
func fromMilli(ms int64) time.Time { return time.UnixMilli(ms).UTC() }

// TimelineKey returns the key of the shared entry that stores the shard's timeline.
func TimelineKey(shard uint16) string { return TimelinePrefix + strconv.Itoa(int(shard)) }

// ParseTimeline decodes the result of Encode.
func ParseTimeline(value string) (t Timeline) {
	for b := []byte(value); len(b) >= 16; b = b[16:] {
		t.corrections = append(t.corrections, correction{int64(binary.BigEndian.Uint64(b)), int64(binary.BigEndian.Uint64(b[8:]))})
	}
	return t
}

// Encode returns the value of the timeline's shared entry: two big-endian 64-bit numbers for each
// correction, the timestamp and the wall-clock time, oldest first.
func (t Timeline) Encode() string {
	var b []byte
	for _, c := range t.corrections {
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, uint64(c.stamp)), uint64(c.wall))
	}
	return string(b)
}

// TimelineOf returns the timeline of a Reader that has a Timeline method, and otherwise the identity.
func TimelineOf(r Reader) Timeline {
	if timed, ok := r.(interface{ Timeline() Timeline }); ok {
		return timed.Timeline()
	}
	return Timeline{}
}

// WithRawTimestamps returns a Reader through which timestamps are read as they are stored. Code that uses
// timestamps as positions in the log needs it.
func WithRawTimestamps(r Reader) Reader { return struct{ Reader }{r} }

// WithCorrection returns the timeline with a new correction: the shard's newest timestamp is last, but
// the time is only now.
func (t Timeline) WithCorrection(last, now time.Time) Timeline {
	kept := t.corrections[max(len(t.corrections)+1-maxCorrections, 0):]
	return Timeline{append(slices.Clone(kept), correction{last.UnixMilli() + 1, now.UnixMilli()})}
}

// WithoutLastCorrection returns the timeline without its newest correction.
func (t Timeline) WithoutLastCorrection() Timeline {
	return Timeline{t.corrections[:max(len(t.corrections)-1, 0)]}
}

// newest returns the latest clock correction, or one that changes nothing if there is none.
func (t Timeline) newest() correction {
	if len(t.corrections) == 0 {
		return correction{}
	}
	return t.corrections[len(t.corrections)-1]
}

// LastCorrection returns when the newest correction was made and how far the time went back then. The
// step is 0 if there is no correction.
func (t Timeline) LastCorrection() (at time.Time, step time.Duration) {
	c := t.newest()
	return fromMilli(c.wall), t.WithoutLastCorrection().ToWall(fromMilli(c.stamp)).Sub(fromMilli(c.wall))
}

// End returns the moment from which timestamps are wall-clock time again.
func (t Timeline) End() time.Time { return fromMilli(t.newest().end()) }

// ToWall returns the wall-clock time at which a timestamp was written. A timestamp from a clock that
// was ahead counts as written when that error was corrected, so nothing expires early.
func (t Timeline) ToWall(stamp time.Time) time.Time {
	if len(t.corrections) == 0 || stamp.IsZero() {
		return stamp
	}
	ms := stamp.UnixMilli()
	wall := ms
	for _, c := range t.corrections {
		if ms >= c.stamp {
			wall = c.toWall(ms)
		} else {
			wall = min(wall, c.wall)
		}
	}
	return fromMilli(wall)
}

// ToStamp returns the timestamp for a wall-clock time. It is the inverse of ToWall, rounded down.
func (t Timeline) ToStamp(wall time.Time) time.Time {
	for _, c := range slices.Backward(t.corrections) {
		if wall.UnixMilli() >= c.wall {
			return fromMilli(c.toStamp(wall.UnixMilli()))
		}
	}
	return wall
}

// dueToWall is ToWall for due times. It keeps distinct times distinct, because they are cursors into
// the due index. Whatever was due before the newest correction's timestamp is in the past.
func (t Timeline) dueToWall(stamp time.Time) time.Time {
	c := t.newest()
	ms := stamp.UnixMilli()
	switch {
	case len(t.corrections) == 0 || stamp.IsZero():
		return stamp
	case ms < c.stamp:
		return fromMilli(ms - c.skew())
	}
	return fromMilli(c.toWall(ms))
}

// dueToStamp is the inverse of dueToWall, rounded down.
func (t Timeline) dueToStamp(wall time.Time) time.Time {
	c := t.newest()
	ms := wall.UnixMilli()
	switch {
	case len(t.corrections) == 0 || wall.IsZero():
		return wall
	case ms < c.wall:
		return fromMilli(ms + c.skew())
	}
	return fromMilli(c.toStamp(ms))
}

// dueToStampRoundedUp is dueToStamp, rounded up.
func (t Timeline) dueToStampRoundedUp(wall time.Time) time.Time {
	stamp := t.dueToStamp(wall)
	if t.dueToWall(stamp).Before(wall) {
		return stamp.Add(time.Millisecond)
	}
	return stamp
}

// recipientDue converts a recipient's due time. The release time that the sender chose is always
// stored as wall-clock time, so that no correction can move it.
func (t Timeline) recipientDue(due time.Time, a *event.Accepted) time.Time {
	if isReleaseTime(due, a) {
		return due
	}
	return t.dueToWall(due)
}

// isReleaseTime reports whether a due time is the release time that the sender chose. The due time of
// a generated message comes from the shard's own clock.
func isReleaseTime(due time.Time, a *event.Accepted) bool { return a.Cause == "" && due.Equal(a.Due) }

// convertMessage converts the times of a message in place.
func (t Timeline) convertMessage(m *Message) {
	if len(t.corrections) == 0 {
		return
	}
	m.At = t.ToWall(m.At)
	for i := range m.Recipients {
		t.convertRecipient(&m.Recipients[i], &m.Accepted)
	}
}

// convertRecipient converts the times of a recipient of message a in place.
func (t Timeline) convertRecipient(r *Recipient, a *event.Accepted) {
	r.Due = t.recipientDue(r.Due, a)
	r.NotBefore = t.dueToWall(r.NotBefore)
	r.FirstFailed = t.ToWall(r.FirstFailed)
	r.LastFailed = t.ToWall(r.LastFailed)
}

// StampGroup returns the group as it goes into the log: with the timestamp, and with due times converted
// to timestamps, except for the release time of its message. It does not modify the events of g.
func (t Timeline) StampGroup(g event.Group, stamp, release time.Time) event.Group {
	g.At = stamp
	if len(t.corrections) > 0 {
		g.Events = slices.Clone(g.Events)
		for i, e := range g.Events {
			g.Events[i] = convertDue(e, func(due time.Time) time.Time {
				if due.Equal(release) {
					return due
				}
				due = t.rebase(due, t.ToWall(stamp))
				if e.Kind() == event.KindReturned { // usually due at once, so rounding must not delay it
					return t.dueToStamp(due)
				}
				return t.dueToStampRoundedUp(due)
			})
		}
	}
	return g
}

// rebase moves a due time back if it was probably computed just before the newest correction and
// is only now being committed. A wrong guess costs an early retry, where a missed one would delay
// the message by the whole clock error.
func (t Timeline) rebase(due, now time.Time) time.Time {
	const window, margin = time.Minute, 5 * time.Second
	at, step := t.LastCorrection()
	if step <= window || now.Sub(at) > window || due.Before(at.Add(step-margin)) {
		return due
	}
	return now.Add(max(due.Sub(now)-step, margin))
}

// ConvertRecord returns a stored record with wall-clock times.
func (t Timeline) ConvertRecord(r Record) Record {
	if len(t.corrections) == 0 {
		return r
	}
	// A due time belongs to the correction that was the newest when it was written.
	before := t
	for len(before.corrections) > 1 && r.At.UnixMilli() < before.newest().stamp {
		before = before.WithoutLastCorrection()
	}
	wall := t.ToWall(r.At)
	switch {
	case r.At.UnixMilli() >= before.newest().stamp:
		r.Event = convertDue(r.Event, before.dueToWall)
	case wall.Before(r.At):
		r.Event = convertDue(r.Event, func(due time.Time) time.Time { return wall.Add(due.Sub(r.At)) })
	}
	r.At = wall
	return r
}

// ConvertRecords applies Record to a list, which it does not modify.
func (t Timeline) ConvertRecords(list []Record) []Record {
	if len(t.corrections) == 0 {
		return list
	}
	converted := make([]Record, len(list))
	for i, r := range list {
		converted[i] = t.ConvertRecord(r)
	}
	return converted
}

// ConvertEntry returns a stored shared entry with wall-clock times. An entry that was written by a clock that was ahead
// keeps its TTL, counted from the correction.
func (t Timeline) ConvertEntry(entry Entry) Entry {
	stamp := entry.At
	entry.At = t.ToWall(stamp)
	wrongClock := !t.ToStamp(entry.At).Equal(stamp)
	if wrongClock && entry.At.Before(stamp) && entry.Until.After(stamp) {
		entry.Until = entry.At.Add(entry.Until.Sub(stamp))
	}
	return entry
}

// convertDue returns a copy of the event with its due time converted, or the event itself if it has none.
func convertDue(e event.Event, convert func(time.Time) time.Time) event.Event {
	var due *time.Time
	switch original := e.(type) {
	case *event.Deferred:
		c := *original
		e = &c
		due = &c.Due
	case *event.Returned:
		c := *original
		e = &c
		due = &c.Due
	case *event.InDoubt:
		c := *original
		e = &c
		due = &c.Due
	case *event.Retried:
		c := *original
		e = &c
		due = &c.Due
	}
	if due != nil && !due.IsZero() {
		*due = convert(*due)
	}
	return e
}
