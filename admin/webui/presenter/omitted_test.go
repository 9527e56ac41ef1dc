package presenter

import (
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
)

func TestMessageShowsRecipientsThatWereNotQueued(t *testing.T) {
	const id = "06h9agcppr01frnsjry9"
	c := Clock{Now: time.Now(), Zone: time.UTC}
	omitted := []api.OmittedRecipient{
		{Address: "anna@old.example", State: "rejected", Rule: "moved", Reply: "550 5.1.1 Gone"}, {Address: "eve@x.example", State: "discarded", Rule: "junk"},
	}
	accepted := api.Event{Event: "accepted", ID: id, Acceptance: &api.Acceptance{To: []string{"bob@x.example"}, Omitted: omitted}}
	delivered := api.Event{Event: "delivered", ID: id, Recipient: "bob@x.example", AttemptDetails: &api.AttemptDetails{Reply: "250 ok"}}
	show := &api.ShowResponse{History: []api.Event{accepted, delivered}, Recipients: []api.RecipientState{{Address: "bob@x.example", State: "delivered"}}}
	m := NewMessagePage(c, id, show, false)
	if len(m.Recipients) != 3 || m.Recipients[0].State != stateRejected || m.Recipients[1].State != stateDiscarded {
		t.Errorf("Recipients = %+v, want a rejected, a discarded and a delivered one", m.Recipients)
	}
	row := foundRow(c, &api.Found{ID: id, To: accepted.To, Omitted: omitted})
	for text, want := range map[string][]string{
		m.Detail.String():      {"anna@old.example (rejected), eve@x.example (discarded)"},
		row.Addresses.String(): {"anna@old.example (rejected), eve@x.example (discarded)"},
		m.StatusSummary:        {"anna@old.example: not delivered, we rejected it", "eve@x.example: not delivered", "bob@x.example: delivered"},
	} {
		for _, part := range want {
			if !strings.Contains(text, part) {
				t.Errorf("%q lacks %q", text, part)
			}
		}
	}
}
