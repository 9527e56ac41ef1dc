package admin

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Per-recipient policy actions appear in the history and on queued recipients, without taint markers.
func TestTreatmentsAreShown(t *testing.T) {
	to := func(local string) mail.Recipient {
		return mail.Recipient{Address: mail.Address{Local: local, Domain: "x"}}
	}
	e := &event.Accepted{Envelope: mail.Envelope{Recipients: []mail.Recipient{to("a"), to("b")}}, PolicyActions: []event.PolicyAction{
		{Rule: "junk", Recipients: []uint32{1}, Handling: mail.Handling{Vars: mail.Vars{{Name: "v", Text: "a" + string(mail.TaintBase+',') + "b"}}}},
		{Rule: "ask", Hold: true, Handling: mail.Handling{Add: []string{"X: 1"}, Remove: []string{"Y"}}},
	}}
	query := `{"rule":"ask","headers_add":["X: 1"],"headers_remove":["Y"],"hold":true}`
	text, err := json.Marshal(ToAPIEvents(state.Record{Event: e}, nil)[0])
	if err != nil || !strings.Contains(string(text), `"treatments":[{"to":["b@x"],"rule":"junk","vars":{"v":"a,b"}},`+query+`]`) {
		t.Errorf("accepted event = %s, %v, want both treatments", text, err)
	}
	m := &state.Message{Accepted: *e, Recipients: []state.Recipient{{Recipient: to("a"), Phase: state.Held}, {Recipient: to("b")}}}
	text, err = json.Marshal(ToAPIMessage(m, time.Now()).Recipients)
	if err != nil || !strings.HasPrefix(string(text), `[{"address":"a@x","state":"held","treatments":[`+query+`]},{"address":"b@x","state":"pending",`) ||
		!strings.HasSuffix(string(text), `"treatments":[{"rule":"junk","vars":{"v":"a,b"}},`+query+`]}]`) {
		t.Errorf("recipients = %s, %v, want each with its own treatments", text, err)
	}
}

// The history shows the header changes made when a message was accepted.
func TestHistoryShowsHeaderChanges(t *testing.T) {
	e := &event.Accepted{
		Rules: []string{"mark"}, Header: []mail.HeaderEdit{{Offset: 9, RemoveLength: 9, RemovePrefix: "X-Inside"}, {Offset: 50, Insert: "X-Spam: yes\r\n"}},
	}
	text, err := json.Marshal(ToAPIEvents(state.Record{Event: e}, nil)[0])
	if err != nil || !strings.Contains(string(text), `"rules":["mark"],"header":["-X-Inside","+X-Spam: yes"]`) {
		t.Errorf("accepted event = %s, %v, want the rule and both header changes", text, err)
	}
}
