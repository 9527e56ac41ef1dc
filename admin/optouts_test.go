package admin

import (
	"fmt"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/queue/state"
	"quorumta/queue/summary"
)

// suppress adds a suppression, which is automatic if it has an event.
func (h *testNode) suppress(t *testing.T, key, eventID, reason string) {
	t.Helper()
	n := state.Entry{Key: SuppressionKeyPrefix + key, Value: fmt.Sprintf(`{"event_id": %q}`, eventID), By: "test", Reason: reason}
	if err := h.queue.SetOperatorEntry(t.Context(), n); err != nil {
		t.Fatal(err)
	}
	wait(t, h.queue.EntriesLoaded)
}

func TestOperatorsDoNotReachRecipientsWhoHaveOptedOut(t *testing.T) {
	h := open(t)
	h.suppress(t, "shop/r@one.example", "", "unsubscribed")
	h.suppress(t, "shop/r@two.example", "1.2.3.4", "550 5.1.1 user unknown")
	h.suppress(t, "news/r@two.example", "1.2.3.5", ComplaintReason+"abuse")
	for application, c := range map[string]struct{ gets, left string }{
		"shop": {"r@two.example", "r@one.example"},
		"news": {"r@one.example", "r@two.example"},
	} {
		single, bulk := h.addDeadLetter(t, application), h.addDeadLetter(t, application)
		resent, err := h.client.Call(t.Context(), api.ProcQueueResend, api.ResendRequest{ID: single, By: "ann"})
		if err != nil {
			t.Fatal(err)
		}
		done, err := h.client.Change(t.Context(), api.ProcQueueResendAll, api.ResendAllRequest{App: application, Only: api.OnlyDeadLetters, By: "ann"})
		if err != nil || done.Changed != 1 || done.Matched != 2 {
			t.Fatalf("ResendAll() = %+v, %v, want one of two messages resent", done, err)
		}
		for id, warnings := range map[mail.MessageID][]string{single: resent.Warnings, bulk: done.Warnings} {
			show, err := h.client.Call(t.Context(), api.ProcQueueShow, api.ShowRequest{ID: id})
			if err != nil {
				t.Fatal(err)
			}
			to := summary.Names(h.queue.LocalHistory(show.History[len(show.History)-1].ResentAs))
			if strings.Join(to, " ") != c.gets || !strings.Contains(fmt.Sprint(warnings), c.left) {
				t.Errorf("%s: the copy goes to %v with warnings %q, want %s and a warning about %s", application, to, warnings, c.gets, c.left)
			}
		}
		named := strings.ToUpper(c.left)
		errs := map[string]error{
			"test": h.server.editor.checkTestRecipient(t.Context(), &api.DeliveryTestRequest{Address: named, Application: application, Send: true}),
		}
		_, errs["resend --to"] = h.client.Call(t.Context(), api.ProcQueueResend, api.ResendRequest{ID: single, To: []string{named}, By: "ann"})
		_, errs["edit --add"] = h.client.Change(t.Context(), api.ProcQueueEdit, api.EditRequest{ID: resent.ID, Add: []string{named}, By: "ann"})
		_, errs["edit --replace"] = h.client.Change(t.Context(), api.ProcQueueEdit,
			api.EditRequest{ID: resent.ID, Replace: []api.Replacement{{Old: c.gets, New: named}}, By: "ann"})
		for command, err := range errs {
			if !strings.Contains(fmt.Sprint(err), "unsubscribed") {
				t.Errorf("%s: %s returned %v, want a refusal", application, command, err)
			}
		}
	}
}
