package admin

import (
	"fmt"
	"testing"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/intake"
)

// addDeadLetter gives an application a dead letter with a recipient in each of two domains.
func (h *testNode) addDeadLetter(t *testing.T, application string) mail.MessageID {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	from := mail.Address{Local: "a", Domain: application + ".example"}
	to := []mail.Recipient{{Address: mail.Address{Local: "r", Domain: "one.example"}}, {Address: mail.Address{Local: "r", Domain: "two.example"}}}
	u, err := h.queue.Begin(t.Context(), nil, nil, func(mail.MessageID) []byte { return []byte("Subject: x\r\n\r\n") })
	check(err)
	id, err := u.Commit(intake.Submission{Envelope: mail.Envelope{From: from, Recipients: to}, AssignedApplication: mail.NamedApplication(application)})
	check(err)
	bounce := &event.Accepted{Envelope: mail.Envelope{Recipients: []mail.Recipient{{Address: from}}}, Content: []byte("x")}
	check(h.queue.CommitOutcome(t.Context(), queue.Outcome{ID: id, Events: []event.Event{&event.Failed{Recipients: []uint32{0, 1}}}, Report: bounce}))
	bounces, _ := h.queue.Bounces(t.Context(), h.queue.LocalHistory(id))
	check(h.queue.CommitOutcome(t.Context(), queue.Outcome{ID: bounces[0].ID, Events: []event.Event{&event.Failed{Recipients: []uint32{0}}}}))
	wait(t, func() bool {
		u, _ := h.queue.Undelivered(t.Context(), id)
		return u != nil && u.IsDeadLetter()
	})
	return id
}

func TestSelectionOfDeadLetters(t *testing.T) {
	h := open(t)
	shop := h.addDeadLetter(t, "shop")
	h.addDeadLetter(t, "billing")
	expect := func(sel api.Selection, want string) {
		t.Helper()
		found, err := h.client.Call(t.Context(), api.ProcDeadLetterList, api.DeadLetterRequest{Selection: sel})
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, m := range found.Messages {
			got += fmt.Sprint(m.Owner, " ", m.FailedRecipients, ";")
		}
		if got != want {
			t.Errorf("DeadLetters(%+v) = %q, want %q", sel, got, want)
		}
	}
	expect(api.Selection{}, "billing 2;shop 2;")
	expect(api.Selection{Sender: "billing.example", Query: "to:two.example"}, "billing 1;")
	expect(api.Selection{Domain: "three.example"}, "")
	if content, err := h.server.messages.messageContent(t.Context(), &api.ContentRequest{ID: shop}); err != nil || !content.Complete {
		t.Errorf("messageContent() = %+v, %v, want the dead letter", content, err)
	}

	one := api.Selection{App: "shop", Domain: "one.example"}
	other := api.Selection{App: "billing", Domain: "one.example"}
	if done, err := h.client.Change(t.Context(), api.ProcDeadLetterDismiss, api.DismissRequest{Selection: other, By: "ann"}); err != nil ||
		done.Changed != 1 || done.PartialCount != 1 {
		t.Errorf("Dismiss() of one of two recipients = %+v, %v, want only that one dismissed", done, err)
	}
	for _, want := range []int{1, 0} {
		if done, err := h.client.Change(t.Context(), api.ProcQueueResendAll,
			api.ResendAllRequest{Selection: one, Only: api.OnlyFailed, By: "ann"}); err != nil || done.Changed != want {
			t.Errorf("ResendAll() = %+v, %v, want %d changed", done, err, want)
		}
	}
	expect(api.Selection{}, "billing 1;shop 1;")
	for _, q := range []api.ResendAllRequest{{}, {All: true, Only: "some"}, {State: "held"}} {
		q.By = "ann"
		if _, err := h.client.Change(t.Context(), api.ProcQueueResendAll, q); err == nil {
			t.Errorf("ResendAll(%+v) succeeded, want an error", q)
		}
	}
	if _, err := h.client.Change(t.Context(), api.ProcDeadLetterDismiss, api.DismissRequest{All: true, By: "ann"}); err != nil {
		t.Error(err)
	}
	expect(api.Selection{}, "")
}
