package scale

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
)

// Field numbers in the counters row.
const (
	countMessages = 1
	countHeld     = 2
	countInFlight = 3
	countContent  = 4 // bytes
	countUploads  = 5
	countFree     = 10 // of a suspended shard
)

// errCounters means that the counters row is missing or has an unknown format.
var errCounters = errors.New("cannot decode the counters row")

// updateCounters adjusts the counters row to match the copies. It sets the number of messages and the total size of
// their content, and returns errCounters if the section has no such row.
func (p *sectionPlan) updateCounters() error {
	var contentBytes int64
	for _, g := range p.groups {
		if g.rows != nil && g.prefix[0] == contentKeyPrefix {
			g.each(p, func(times int64, r backupRow) { contentBytes += times * int64(len(r.value)) })
		}
	}
	for i := range p.groups {
		if g := &p.groups[i]; g.rows == nil && len(g.single.key) == 1 && g.single.key[0] == countersKeyPrefix {
			var err error
			g.single.value, err = recount(g.single.value, int64(len(p.clones)), contentBytes)
			return err
		}
	}
	return errCounters
}

// recount returns the counters row with new values for the message count and content size.
func recount(value []byte, messages, content int64) ([]byte, error) {
	var out []byte
	for len(value) > 0 {
		number, kind, width := protowire.ConsumeTag(value)
		if width < 0 {
			return nil, errCounters
		}
		size := protowire.ConsumeFieldValue(number, kind, value[width:])
		if size < 0 {
			return nil, errCounters
		}
		field := value[:width+size]
		value = value[len(field):]
		switch number {
		case countMessages:
			field = protowire.AppendVarint(protowire.AppendTag(nil, number, kind), uint64(messages))
		case countContent:
			field = protowire.AppendVarint(protowire.AppendTag(nil, number, kind), uint64(content))
		case countHeld, countInFlight, countUploads, countFree:
			if n, _ := protowire.ConsumeVarint(field[width:]); n != 0 {
				return nil, fmt.Errorf("the queue is not idle: counter %d is %d", number, n)
			}
		}
		if n, _ := protowire.ConsumeVarint(field[width:]); kind != protowire.VarintType || n != 0 { // zero values are omitted
			out = append(out, field...)
		}
	}
	return out, nil
}
