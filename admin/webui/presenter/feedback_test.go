package presenter

import (
	"fmt"
	"strings"
	"testing"

	"quorumta/admin/api"
)

func TestBouncesAndComplaintsAreShown(t *testing.T) {
	const maria = "maria@campus.example"
	m := NewMessagePage(noon(), id,
		withLastAttempts(&api.ShowResponse{Recipients: []api.RecipientState{{Address: maria, State: "bounced", AfterDelivery: true}}, History: []api.Event{
			{
				Event: "accepted", At: at("09:31:11"), ID: id,
				Acceptance: &api.Acceptance{From: "billing@shop.example", To: []string{maria}, JournalReport: report},
			},
			tried("bounce_received", "09:31:12", maria, "mx2.campus.example", "550 5.1.1 no such mailbox", ""), // recorded before the delivery
			tried("delivered", "09:31:12", maria, "mx1.campus.example", "250 2.0.0 Ok", "n2"),
			{Event: "complaint_received", At: at("10:00:00"), ID: id, AttemptDetails: &api.AttemptDetails{FeedbackType: "abuse"}},
		}}), false)
	if len(m.Rows) != 4 || m.Rows[1].State != stateBouncedLater || m.Rows[3].State != stateComplaint || m.Recipients[0].State != stateBouncedLater {
		t.Errorf("rows = %v, recipients = %v, want a later bounce and a complaint", m.Rows, m.Recipients)
	}
	page := fmt.Sprint(m.Headline, m.Facts, m.StatusSummary)
	for _, want := range []string{"Bounced after delivery for", "not delivered", "The receiving server replied", "Journal"} {
		if !strings.Contains(page, want) {
			t.Errorf("%q is not in %s", want, page)
		}
	}
}
