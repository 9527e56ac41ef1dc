package event

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"

	"quorumta/mail"
	"quorumta/queue/codec"
)

// ErrUnknownKind is returned for an event of a later format version. The replica must stop and be upgraded; it
// must not skip the event.
var ErrUnknownKind = errors.New("a newer version of quorumta wrote a queue event of an unknown type; upgrade this node")

// Encode returns the encoding of an entry, which entry.proto describes. Times are truncated to milliseconds,
// and an empty list decodes as nil.
func Encode(e Entry) []byte { return codec.Encode(&e, 64+256*len(e.Groups), describeEntry) }

// Decode decodes an entry. It accepts only the canonical encoding that Encode writes. Every replica must be
// able to decode whatever is committed, so limits are checked when proposing and applying, not here. The
// result shares no memory with b, except for the Content of BodyPart and Accepted.
func Decode(b []byte) (Entry, error) {
	var e Entry
	if err := codec.Decode(b, &e, describeEntry); err != nil {
		return Entry{}, fmt.Errorf("invalid Raft log entry: %w", err)
	}
	return e, nil
}

// describeEntry encodes or decodes the fields of an Entry.
func describeEntry(f *codec.Fields, e *Entry) {
	f.Uint64(1, &e.Term)
	codec.List(f, 2, &e.Groups, describeGroup)
	f.Time(3, &e.Wall)
	f.Bool(4, &e.Measured)
}

// describeGroup encodes or decodes the fields of a Group.
func describeGroup(f *codec.Fields, g *Group) {
	describeMessageID(f, 1, &g.ID)
	f.Time(2, &g.At)
	codec.List(f, 3, &g.Events, Describe)
}

// Describe encodes or decodes an event as a single field whose number is the event's kind.
func Describe(f *codec.Fields, e *Event) {
	if !f.IsDecoding() {
		f.PresentMessage(protowire.Number((*e).Kind()), (*e).fields)
		return
	}
	n := f.NextNumber()
	if n <= 0 || int(n) >= len(kinds) || kinds[n].make == nil {
		f.Fail(fmt.Errorf("%w (event type %d)", ErrUnknownKind, n))
		return
	}
	*e = kinds[n].make()
	f.PresentMessage(n, (*e).fields)
}

// describeMessageID encodes or decodes a message ID. It rejects IDs that are not in canonical form.
func describeMessageID(f *codec.Fields, n protowire.Number, id *mail.MessageID) {
	codec.String(f, n, id)
	if !f.IsDecoding() || *id == "" {
		return
	}
	if canonical, err := mail.ParseMessageID(string(*id)); err != nil || canonical != *id {
		f.Fail(fmt.Errorf("%w: field %d is %w", codec.ErrMalformed, n, mail.ErrBadID))
	}
}

// describeMessageIDs is describeMessageID for a list.
func describeMessageIDs(f *codec.Fields, n protowire.Number, ids *[]mail.MessageID) {
	codec.Strings(f, n, ids)
	if !f.IsDecoding() {
		return
	}
	for _, id := range *ids {
		if canonical, err := mail.ParseMessageID(string(id)); err != nil || canonical != id {
			f.Fail(fmt.Errorf("%w: field %d is %w", codec.ErrMalformed, n, mail.ErrBadID))
		}
	}
}
