package admin

import (
	"slices"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/summary"
)

// noteOf returns the recipients, the state and the note with which a search lists a message.
func (h *testNode) noteOf(t *testing.T, query string) string {
	t.Helper()
	found, err := h.client.Call(t.Context(), api.ProcMessageSearch, api.SearchRequest{Query: query})
	if err != nil || len(found.Messages) != 1 {
		t.Fatalf("Search(%q) = %+v, %v, want one message", query, found, err)
	}
	m := &found.Messages[0]
	return m.To[0] + " " + string(m.State) + ": " + m.Note()
}

// The copy fails too, and is resent in turn.
func TestShowFollowsResends(t *testing.T) {
	h := openWithRecords(t)
	id := h.addDeadLetter(t, "shop")
	resend := func(of mail.MessageID) *api.ResendResponse {
		t.Helper()
		resent, err := h.client.Call(t.Context(), api.ProcQueueResend, api.ResendRequest{ID: of, To: []string{"r@one.example"}, By: "lena"})
		if err != nil {
			t.Fatal(err)
		}
		return resent
	}
	expect := func(want api.ResentOutcome, resends int) {
		t.Helper()
		show, err := h.client.Call(t.Context(), api.ProcQueueShow, api.ShowRequest{ID: id})
		if err != nil || len(show.Resends) != resends || show.Recipients[0].Resent != want || show.Recipients[1].Resent != "" {
			t.Fatalf("Show() = %+v, %v, want %d resends and the outcome %q for the first recipient", show, err, resends, want)
		}
	}
	first := resend(id)
	expect(api.ResentQueued, 1)
	if err := h.queue.CommitOutcome(t.Context(), queue.Outcome{ID: first.ID, Events: []event.Event{&event.Failed{Recipients: []uint32{0}}}}); err != nil {
		t.Fatal(err)
	}
	expect(api.ResentFailed, 1)
	resend(first.ID)
	expect(api.ResentQueued, 2)
	if again := resend(id); len(first.Earlier) != 0 || len(again.Earlier) != 2 || again.Earlier[1].Describe() != "still queued for r@one.example" {
		t.Errorf("the earlier resends are %+v at first and %+v in the end, want none and then both", first.Earlier, again.Earlier)
	}

	if _, err := h.client.Change(t.Context(), api.ProcDeadLetterDismiss, api.DismissRequest{ID: id, By: "ann", Reason: "obsolete"}); err != nil {
		t.Fatal(err)
	}
	show, err := h.client.Call(t.Context(), api.ProcQueueShow, api.ShowRequest{ID: id})
	if err != nil {
		t.Fatal(err)
	}
	if last := show.History[len(show.History)-1]; last.Event != "dismissed" || last.Reason != "obsolete" {
		t.Errorf("the last event is %+v, want the dismissal", last)
	}
	if got := h.noteOf(t, string(id)); got != "r@one.example failed: resent, dismissed" {
		t.Errorf("the search result is %q, want the resend and the dismissal", got)
	}
}

func TestSearchListsTheReplacement(t *testing.T) {
	h := open(t)
	id := h.submitToTwo(t, "shop", false)
	if _, err := h.client.Change(t.Context(), api.ProcQueueEdit, api.EditRequest{
		ID: id, Replace: []api.Replacement{{Old: "b@x.example", New: "c@y.example"}}, By: "ann",
	}); err != nil {
		t.Fatal(err)
	}
	if got := h.noteOf(t, "to:b@x.example"); got != "c@y.example due: recipients edited" {
		t.Errorf("the search result is %q, want the new address", got)
	}
}

func TestRemovalWarnsAndRecordsALateDelivery(t *testing.T) {
	h := open(t)
	for _, byID := range []bool{true, false} {
		id := h.submitToTwo(t, "shop", false)
		resolve := func(e event.Event) {
			t.Helper()
			if err := h.queue.CommitOutcome(t.Context(), queue.Outcome{ID: id, Events: []event.Event{e}}); err != nil {
				t.Fatal(err)
			}
		}
		resolve(&event.Claimed{Number: 1, Recipients: []uint32{0}})
		q := api.ActionRequest{Action: api.ActionRemove, All: !byID, By: "ann"}
		if byID {
			q.ID = id
		}
		if done, err := h.client.Change(t.Context(), api.ProcQueueAction, q); err != nil ||
			!strings.Contains(strings.Join(done.Notes(), ""), "may still succeed") {
			t.Errorf("the removal returned %+v, %v, want a warning", done, err)
		}
		if got := h.noteOf(t, string(id)); got != "a@x.example removed: may have been delivered because "+summary.Stopped.Describe() {
			t.Errorf("the search result is %q, want an unknown outcome", got)
		}
		resolve(&event.Delivered{Recipients: []uint32{0}, Attempt: event.Attempt{Number: 1}})
		if got := h.noteOf(t, string(id)+" is:delivered"); got != "a@x.example delivered: " {
			t.Errorf("the search result is %q, want the delivery", got)
		}
	}
	report, err := h.server.statistics.monthlyReport(t.Context(), &api.ReportRequest{})
	if err != nil || report.Total.Delivered != 2 || report.Total.Removed != 2 {
		t.Errorf("monthlyReport() = %+v, %v, want 2 delivered and 2 removed", report, err)
	}
}

func TestBulkResendReachesTheRecipientsThatWereNotCorrected(t *testing.T) {
	for to, want := range map[string]string{
		"r@onf.example":                       "r@two.example",
		"r@one.example":                       "r@two.example",
		"fixed@else.example":                  "r@one.example r@two.example",
		"r@one.example fixed@two.example":     "",
		"first@a.example second@else.example": "",
	} {
		h := openWithRecords(t)
		id := h.addDeadLetter(t, "shop")
		if _, err := h.client.Call(t.Context(), api.ProcQueueResend, api.ResendRequest{ID: id, To: strings.Fields(to), By: "lena"}); err != nil {
			t.Fatal(err)
		}
		done, err := h.client.Change(t.Context(), api.ProcQueueResendAll, api.ResendAllRequest{All: true, DryRun: true, Only: api.OnlyDeadLetters, By: "ann"})
		var got []string
		for _, m := range done.Messages {
			for _, r := range m.Recipients {
				got = append(got, r.Address)
			}
		}
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("after a resend to %s, ResendAll() reaches %v, error %v; want %q", to, got, err, want)
		}
	}
}

func TestResendOfACopyNamesTheResendsOfItsOriginal(t *testing.T) {
	h := openWithRecords(t)
	resend := func(id mail.MessageID, to string) *api.ResendResponse {
		t.Helper()
		resent, err := h.client.Call(t.Context(), api.ProcQueueResend, api.ResendRequest{ID: id, To: []string{to}, By: "lena"})
		if err != nil {
			t.Fatal(err)
		}
		return resent
	}
	id := h.addDeadLetter(t, "shop")
	failed := resend(id, "r@one.example").ID
	if err := h.queue.CommitOutcome(t.Context(), queue.Outcome{ID: failed, Events: []event.Event{&event.Failed{Recipients: []uint32{0}}}}); err != nil {
		t.Fatal(err)
	}
	corrected := resend(id, "r@onf.example").ID
	if earlier := resend(failed, "r@onf.example").Earlier; !slices.ContainsFunc(earlier, func(r api.Resend) bool { return r.ID == corrected }) {
		t.Errorf("the earlier resends are %+v, want %s among them", earlier, corrected)
	}
}

func TestBulkResendWarnsOfPossibleDuplicates(t *testing.T) {
	h := openWithRecords(t)
	id := h.submitToTwo(t, "shop", false)
	for _, e := range []event.Event{
		&event.Claimed{Number: 1, Recipients: []uint32{0}}, &event.InDoubt{Number: 1, Recipients: []uint32{0}}, &event.Failed{Recipients: []uint32{0, 1}},
	} {
		if err := h.queue.CommitOutcome(t.Context(), queue.Outcome{ID: id, Events: []event.Event{e}}); err != nil {
			t.Fatal(err)
		}
	}
	for _, dryRun := range []bool{true, false} {
		done, err := h.client.Change(t.Context(), api.ProcQueueResendAll, api.ResendAllRequest{All: true, DryRun: dryRun, Only: api.OnlyFailed, By: "ann"})
		if err != nil || done.Changed != 1 || len(done.Warnings) != 1 || !strings.HasSuffix(done.Warnings[0], "duplicate: a@x.example") {
			t.Errorf("ResendAll() = %+v, %v, want a warning about only a@x.example", done, err)
		}
	}
}
