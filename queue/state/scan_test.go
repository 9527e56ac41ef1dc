package state

import (
	"reflect"
	"strconv"
	"testing"

	"quorumta/mail"
	"quorumta/queue/event"
)

// checkScans compares the bulk readers with Load and History, and sends the messages through their wire form.
func checkScans(t failer, r Reader) {
	t.Helper()
	var ids []mail.MessageID
	var want, got []*Message
	EachQueued(r, "", func(id mail.MessageID) bool {
		m, _ := Load(r, id)
		ids = append(ids, id)
		want = append(want, m)
		return true
	})
	EachMessage(r, "", func(m *Message) bool {
		got = append(got, m)
		return true
	})
	sent, err := DecodeMessages(EncodeMessages(want))
	if err != nil || len(got) != len(want) || len(sent) != len(want) {
		t.Fatalf("%d messages were scanned and %d decoded (error %v), want %d", len(got), len(sent), err, len(want))
	}
	var histories [][]Record
	EachQueuedHistory(r, "", endOfIDs, func(history []Record, load func() *Message) bool {
		if m := load(); !reflect.DeepEqual(m, want[len(histories)]) {
			t.Fatalf("EachQueuedHistory() loads %+v, want %+v", m, want[len(histories)])
		}
		histories = append(histories, history)
		return true
	})
	for i, id := range ids {
		if !reflect.DeepEqual(got[i], want[i]) || !reflect.DeepEqual(sent[i], want[i]) {
			t.Fatalf("scanned %+v\ndecoded %+v\nwant    %+v", got[i], sent[i], want[i])
		}
		if history, _ := History(r, id); !reflect.DeepEqual(histories[i], history) {
			t.Fatalf("EachQueuedHistory() has %+v for %s, want %+v", histories[i], id, history)
		}
	}
}

func TestPartsAddUpToMessage(t *testing.T) {
	for _, count := range []int{1, partSize, partSize + 1, 3 * partSize} {
		s, id := mapStore{}, messageOf(3)
		to := make([]mail.Recipient, count)
		for i := range to {
			to[i].Address = mail.Address{Local: strconv.Itoa(i), Domain: "list.example"}
		}
		events := []event.Event{
			&event.Accepted{ID: id, Envelope: mail.Envelope{Recipients: to}},
			&event.Claimed{Number: 1, Recipients: []uint32{uint32(count - 1)}},
		}
		Apply(s, s, 1, 1, event.Entry{Term: 1, Groups: []event.Group{{ID: id, At: epoch, Events: events}}})
		var got []Recipient
		EachMessagePart(s, "", func(part *Message, last bool) bool {
			got = append(got, part.Recipients...)
			if len(part.Recipients) > partSize || last != (len(got) == count) {
				t.Errorf("%d recipients: a part of %d ends at %d with last = %t", count, len(part.Recipients), len(got), last)
			}
			return true
		})
		if m, ok := Load(s, id); !ok || !reflect.DeepEqual(got, m.Recipients) {
			t.Errorf("%d recipients: the parts differ from the message", count)
		}
	}
}
