package queuecmd

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/mail"
)

// Each delivery record includes the sender's details, even if the message was accepted before the first event
// shown.
func TestDeliveryRecordsIncludeSenderDetails(t *testing.T) {
	at := api.Time{Time: time.Unix(1_700_000_000, 0)}
	accepted := func(id mail.MessageID) api.Event {
		return api.Event{Event: "accepted", ID: id, At: at, Acceptance: &api.Acceptance{From: "ann@shop.example", Size: 7, Subject: "Order",
			Client: "192.0.2.7", Helo: "web1", Login: "ann"}}
	}
	requested := 0
	r := &deliveryConverter{accepted: map[mail.MessageID]api.Event{}, show: func(id mail.MessageID) ([]api.Event, error) {
		requested++
		if id == "gone" {
			return nil, errors.New("no such message")
		}
		return []api.Event{accepted(id)}, nil
	}}
	first := accepted("a")
	if d, err := r.toDelivery(&first); d != nil || err != nil {
		t.Errorf("toDelivery(accepted) = %+v, %v; want nil", d, err)
	}
	if d, err := r.toDelivery(&api.Event{Event: "in_doubt", ID: "a", Recipient: "bob@x.example"}); d != nil || err != nil {
		t.Errorf("toDelivery(in_doubt without a node) = %+v, %v; want nil", d, err)
	}
	for _, id := range []mail.MessageID{"a", "b", "b"} {
		d, err := r.toDelivery(&api.Event{Event: "deferred", ID: id, At: at, Recipient: "bob@x.example",
			AttemptDetails: &api.AttemptDetails{Router: "mx", Transport: "smtp", Host: "mx.x.example", IP: "192.0.2.8", Reply: "451 later"}})
		if err != nil {
			t.Fatal(err)
		}
		got, err := json.Marshal(d)
		want := `{"type":"defer","msgid":"` + string(id) + `","sender":"ann@shop.example","senderauth":"ann","senderip":"192.0.2.7","senderhost":"web1",` +
			`"domain":"shop.example","recipient":"bob@x.example","router":"mx","transport":"smtp","host":"mx.x.example","ip":"192.0.2.8","size":7,` +
			`"message":"451 later","sendunixtime":1700000000,"actionunixtime":1700000000,"subject":"Order"}`
		if string(got) != want || err != nil {
			t.Errorf("toDelivery(deferred) = %s, %v; want\n%s", got, err, want)
		}
	}
	if requested != 1 {
		t.Errorf("the history was fetched %d times, want 1", requested)
	}
	if _, err := r.toDelivery(&api.Event{Event: "failed", ID: "gone"}); err == nil || !strings.Contains(err.Error(), "no such") {
		t.Errorf("toDelivery() for an unknown message = %v, want the lookup error", err)
	}
}
