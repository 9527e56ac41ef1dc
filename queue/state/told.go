package state

import (
	"crypto/sha256"
	"encoding/binary"
	"math"
	"time"

	"quorumta/mail"
	"quorumta/queue/event/codec"
	"quorumta/queue/state/keys"
)

// An application follows what becomes of its mail. So the places of these events are listed in
// the order of the log, by day, until the history of that day goes.

// Place is where an event stands among those that a shard tells applications of. Later events
// have greater places, and none changes.
type Place struct {
	// Day is that of the event, Index that of its entry in the log, and N counts within
	// the entry.
	Day   uint32 `json:"day"`
	Index uint64 `json:"index"`
	N     uint32 `json:"n"`
}

// listed is what the shard's row says of the events that are listed.
type listed struct {
	// first is the first day of which they are; 0 while there were none.
	first uint32
	// newest is where the last one stands, and before forgotten stood those that went with
	// their day.
	newest, forgotten Place
}

func describeListed(f *codec.Fields, l *listed) {
	f.Uint32(1, &l.first)
	codec.Message(f, 2, &l.newest, describePlace)
	codec.Message(f, 3, &l.forgotten, describePlace)
}

func describePlace(f *codec.Fields, p *Place) {
	f.Uint32(1, &p.Day)
	f.Uint64(2, &p.Index)
	f.Uint32(3, &p.N)
}

// applicationNumber stands for an application in keys and rows; 0 for none.
func applicationNumber(name string) uint64 {
	if name == "" {
		return 0
	}
	sum := sha256.Sum256([]byte(name))
	return min(max(binary.BigEndian.Uint64(sum[:]), 1), math.MaxUint64-1) // Told counts one on
}

// telling is where the next event of an entry stands: the entry's index, and how many it had to tell
// applications.
type telling struct {
	index uint64
	told  uint32
}

// indexRecords lists the draft's new records. It is called before they are written.
func (f *folding) indexRecords(d *draft) {
	day := keys.DayOf(d.at)
	if f.shard.told.first == 0 {
		f.shard.told.first = day
	}
	for i := range d.records {
		row := binary.BigEndian.AppendUint32([]byte(d.id), d.st.records+uint32(i))
		f.w.Insert(f.key.ApplicationEvent(day, d.st.application, f.index, f.told), row)
		f.shard.told.newest = Place{Day: day, Index: f.index, N: f.told}
		f.told++
	}
}

// untell forgets the events up to a day whose history is forgotten.
func (f *folding) untell(day uint32) {
	l := &f.shard.told
	if l.first == 0 || l.first > day {
		return
	}
	f.w.DeleteRange(keys.ToldKey(0, 0, 0, 0), keys.ToldKey(day+1, 0, 0, 0))
	l.first, l.forgotten = day+1, Place{Day: day + 1}
	if l.newest.Day <= day { // whoever has seen that one has missed nothing
		l.forgotten = l.newest
	}
}

// ToldSince is the first day whose events are listed for applications; 0: there were none.
func ToldSince(r Reader) uint32 { return readShard(r).told.first }

// Forgotten reports whether events behind a place have gone with their history, or whether it is
// none that ApplicationEvents has given.
func Forgotten(r Reader, after Place) bool {
	l := readShard(r).told
	if l.forgotten == (Place{}) {
		return after != Place{} && after.Day < l.first
	}
	return after.Before(l.forgotten)
}

// Untold reports whether anything may be told of behind a place. It asks one question, which a
// Recaller answers from memory.
func Untold(r Reader, after Place) bool {
	key := keys.ShardKey()
	row := recall(r, key)[0]
	return row != nil && after.Before(parse(key, row, describeShard).told.newest)
}

// ApplicationEvents calls f for the events of an application's mail behind a place, in the order of the log:
// where each stands, and which record of which message's History it is. Those of days before from
// are passed over. It returns the place behind which there is nothing yet, unless f has returned
// false.
func ApplicationEvents(r Reader, application string, after Place, from uint32, f func(at Place, id mail.MessageID, record uint32) bool) Place {
	l := readShard(r).told
	if !after.Before(l.newest) {
		return after
	}
	number := applicationNumber(application)
	for day := max(after.Day, from, l.first); day <= l.newest.Day; day++ {
		lo := keys.ToldKey(day, number, 0, 0)
		if day == after.Day {
			lo = keys.After(keys.ToldKey(day, number, after.Index, after.N))
		}
		more := true
		r.Scan(lo, keys.ToldKey(day, number+1, 0, 0), func(k, row []byte) bool {
			k = k[len(k)-12:]
			after = Place{Day: day, Index: binary.BigEndian.Uint64(k), N: binary.BigEndian.Uint32(k[8:])}
			more = f(after, mail.MessageID(row[:keys.IDLength]), binary.BigEndian.Uint32(row[keys.IDLength:]))
			return more
		})
		if !more {
			return after
		}
	}
	return l.newest
}

// Before reports whether a place stands before another one.
func (p Place) Before(q Place) bool {
	if p.Day != q.Day {
		return p.Day < q.Day
	}
	return p.Index < q.Index || p.Index == q.Index && p.N < q.N
}

// Start is the beginning of the place's day.
func (p Place) Start() time.Time { return keys.DayEnd(p.Day).Add(-24 * time.Hour) }
