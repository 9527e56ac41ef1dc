package state

import (
	"reflect"

	"quorumta/mail"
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
	histories := QueuedHistories(r, ids)
	for i, id := range ids {
		if !reflect.DeepEqual(got[i], want[i]) || !reflect.DeepEqual(sent[i], want[i]) {
			t.Fatalf("scanned %+v\ndecoded %+v\nwant    %+v", got[i], sent[i], want[i])
		}
		if history, _ := History(r, id); !reflect.DeepEqual(histories[i], history) {
			t.Fatalf("QueuedHistories() has %+v for %s, want %+v", histories[i], id, history)
		}
	}
}
