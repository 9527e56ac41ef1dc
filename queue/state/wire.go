package state

import (
	"errors"

	"quorumta/queue/codec"
	"quorumta/queue/event"
)

// EncodeMessages returns the form in which nodes send queued messages to each other.
func EncodeMessages(list []*Message) []byte {
	const usualBytes = 384
	return codec.Append(make([]byte, 0, len(list)*usualBytes), &list, describeMessages)
}

// DecodeMessages is the inverse of EncodeMessages. The messages share memory with b.
func DecodeMessages(b []byte) (list []*Message, err error) {
	err = codec.Decode(b, &list, describeMessages)
	return list, err
}

// describeMessages encodes or decodes a list of messages.
func describeMessages(f *codec.Fields, list *[]*Message) {
	codec.List(f, 1, list, func(f *codec.Fields, m **Message) {
		if f.IsDecoding() {
			*m = new(Message)
		}
		describeMessage(f, *m)
	})
}

// describeMessage encodes or decodes a message. A node rejects a field that it does not know, so a new one must stay
// zero until the format version allows it.
func describeMessage(f *codec.Fields, m *Message) {
	accepted := event.Event(&m.Accepted)
	codec.Message(f, 1, &accepted, event.Describe)
	if f.IsDecoding() {
		a, ok := accepted.(*event.Accepted)
		if !ok || a.ID == "" {
			f.Fail(errors.New("a queued message lacks the event that accepted it"))
			return
		}
		m.Accepted = *a
	}
	f.Time(2, &m.At)
	codec.List(f, 3, &m.Recipients, describeRecipient)
	f.Uint32(4, &m.Attempts)
	f.Bool(5, &m.Held)
	codec.String(f, 6, &m.HeldBy)
	codec.String(f, 7, &m.HoldReason)
	f.Bool(8, &m.HeldByRecipientHolds)
	codec.Strings(f, 9, &m.Hosts)
	f.Uint32(10, &m.Reroutes)
	f.Bool(11, &m.Suspended)
}
