package admin

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/intake"
)

// submitWithCopies queues a message of the application shop for a@x.example. A rule and a router each add a blind copy
// in vault.example, and the first of them is deferred.
func (h *testNode) submitWithCopies(t *testing.T) mail.MessageID {
	t.Helper()
	to := mail.Recipient{Address: mail.Address{Local: "a", Domain: "x.example"}}
	archive := func(local string) mail.Recipient {
		return mail.Recipient{Address: mail.Address{Local: local, Domain: "vault.example"}, Notify: mail.NotifyNever, Copy: true}
	}
	u, err := h.queue.Begin(t.Context(), nil, nil, func(mail.MessageID) []byte { return []byte("Subject: x\r\n\r\n") })
	if err != nil {
		t.Fatal(err)
	}
	id, err := u.Commit(intake.Submission{
		AssignedApplication: mail.NamedApplication("shop"), Rules: []string{"ordinary", "vault-rule", event.CopyRuleMarker("vault-rule")},
		Envelope: mail.Envelope{From: mail.Address{Local: "from", Domain: "x.example"}, Recipients: []mail.Recipient{to, archive("one")}},
	})
	for _, e := range []event.Event{
		&event.Expanded{Router: "vault-router", Children: []event.Child{{Recipient: archive("two")}, {Recipient: to, SkipHandling: true}}},
		&event.Deferred{Recipients: []uint32{1}, Error: event.ErrorConnect, Attempt: event.Attempt{Host: "mx.vault.example"}},
	} {
		if err == nil {
			err = h.queue.CommitOutcome(t.Context(), queue.Outcome{ID: id, Events: []event.Event{e}})
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return id
}

func TestTeamSeesNoCopies(t *testing.T) {
	h := openWithRecords(t)
	handler := h.server.authorize(h.server.Handler(), nil)
	team := api.Permissions{Operate: []string{"shop"}}
	unlimited := api.Permissions{Role: api.StoredRole("operator")}
	id := h.submitWithCopies(t)
	byID := fmt.Sprintf(`"id":%q`, id)
	send := func(p api.Permissions, request string) string {
		method, fields, _ := strings.Cut(request, " ")
		return respond(t, handler, p, method, "{"+fields+"}")
	}
	now := time.Now().Add(time.Second).UTC().Format(time.RFC3339Nano)
	for _, request := range []string{
		"QueueShow " + byID, "QueueShow " + byID + `,"at":"` + now + `"`, "QueueList ", `QueueList "at":"` + now + `"`,
		`QueueCount "by":"domain"`, "Events ", "Events " + byID, `Events "sender":"x.example"`, "EventPage ", `MessageSearch "query":""`,
		`QueueAct "act":"hold","dry_run":true,` + byID,
	} {
		if got := send(unlimited, request); !strings.Contains(got, "vault") {
			t.Errorf("%s for an operator = %s, want the copies", request, got)
		}
		if got := send(team, request); !strings.Contains(got, "x.example") || strings.Contains(got, "vault") || strings.Contains(got, "expanded") {
			t.Errorf("%s for the team = %s, want the message without its copies", request, got)
		}
	}
	if got := send(team, "QueueShow "+byID); !strings.Contains(got, `"rules":["ordinary"]`) {
		t.Errorf("QueueShow = %s, want the other rule", got)
	}
	for _, request := range []string{
		`MessageSearch "query":"to:one@vault.example"`, `MessageSearch "query":"vault","partial":true`, `MessageSearch "query":"host:mx.vault.example"`,
		`QueueList "domain":"vault.example"`, `QueueList "query":"two@vault.example"`, `Events "recipient":"vault.example"`,
	} {
		if !strings.Contains(send(unlimited, request), "from@x.example") || strings.Contains(send(team, request), "from@x.example") {
			t.Errorf("%s must find the message for an operator, but not for the team", request)
		}
	}
	if got := send(team, `QueueEdit "drop":["one@vault.example"],`+byID); !strings.Contains(got, "not a queued recipient") {
		t.Errorf("dropping a copy = %s, want it refused", got)
	}

	for _, act := range []string{"hold", "release", "remove"} {
		if got := send(team, `QueueAct "act":"`+act+`",`+byID); !strings.Contains(got, `"changed":1`) || strings.Contains(got, "partial") {
			t.Errorf("%s = %s, want one whole message changed", act, got)
		}
		m, err := h.queue.QueuedMessage(t.Context(), id)
		if err != nil || len(m.DueAt(time.Now().Add(time.Minute))) < 2 {
			t.Fatalf("after the team's %s, the message is %+v, %v; want both copies due", act, m, err)
		}
	}
	if got := send(team, "QueueShow "+byID); strings.Contains(got, `"message"`) ||
		strings.Contains(got, `"recipient":`) || !strings.Contains(got, `"event":"removed"`) {
		t.Errorf("QueueShow = %s, want a message that was removed as a whole", got)
	}
	if got := send(team, "QueueCount "); !strings.Contains(got, `"total":0`) {
		t.Errorf("QueueCount = %s, want an empty queue", got)
	}
	report, err := h.server.statistics.monthlyReport(withScope(t.Context(), []string{"shop"}), &api.ReportRequest{})
	if err != nil || report.Total.Accepted != 1 || report.Total.Removed != 1 {
		t.Errorf("monthlyReport() = %+v, %v, want one recipient, who was removed", report, err)
	}
}

func TestActionNamesItsRecipients(t *testing.T) {
	h := open(t)
	id := h.submitToTwo(t, "shop", false)
	matching := api.RecipientMatch{MatchingQuery: "to:b@x.example since:1h"}
	for _, action := range []api.Action{api.ActionHold, api.ActionRelease, api.ActionRemove} {
		done, err := h.client.Change(t.Context(), api.ProcQueueAction, api.ActionRequest{Action: action, ID: id, RecipientMatch: matching, By: "ann"})
		if err != nil || len(done.Partial) != 1 || done.Partial[0].String() != string(id)+": only b@x.example" {
			t.Errorf("%s = %+v, %v, want only b@x.example changed", action, done, err)
		}
	}
	show, err := h.client.Call(t.Context(), api.ProcQueueShow, api.ShowRequest{ID: id})
	if err != nil {
		t.Fatal(err)
	}
	got := ""
	for _, e := range show.History[1:] {
		got += e.Event + " " + e.Recipient + ";"
	}
	if want := "held b@x.example;released b@x.example;removed b@x.example;"; got != want || show.Recipients[0].State != "due" {
		t.Errorf("the history is %q with %+v, want %q", got, show.Recipients, want)
	}
}

func TestInseparableRecipientsAreAnError(t *testing.T) {
	result := resultBuilder{Result: &api.Result{}}
	for i := range 12 {
		id := mail.NewMessageID(time.Now(), 1, [5]byte{byte(i)})
		result.add(queue.Effect{ID: id, SkipReason: queue.SkippedInseparable})
		if notes := strings.Join(result.Notes(), "\n"); result.Err() != api.ErrInseparable || !strings.Contains(notes, string(id)) {
			t.Fatalf("Err() = %v with the notes %q, want ErrInseparable and every ID", result.Err(), notes)
		}
	}
}

func TestUnknownNextHopsAreReported(t *testing.T) {
	result := resultBuilder{Result: &api.Result{}}
	if err := result.warnIfUnlocated(queue.ErrUnlocated); err != nil || !strings.Contains(strings.Join(result.Notes(), ""), "may have missed mail") {
		t.Errorf("warnIfUnlocated() = %v with the notes %q, want only a warning", err, result.Notes())
	}
	if err := result.warnIfUnlocated(intake.ErrUnavailable); err != intake.ErrUnavailable {
		t.Errorf("warnIfUnlocated(ErrUnavailable) = %v", err)
	}
	const relay, mx = "relay.example:25 smtp try", "mx.example:25 smtp try"
	hops := []api.HopBacklog{{Key: relay, Configured: true}, {Key: mx}}
	for _, w := range []api.WaitingMail{{Hops: hops}, {Hops: hops, Unlocated: 1}, {Hops: hops, Unrouted: 1}} {
		for key, want := range map[string]bool{relay: w.Unrouted > 0, mx: w.Unrouted+w.Unlocated > 0} {
			hop := w.ForHop(key)
			suspension := w.ForSuspension(api.SiteSuspension{Subject: "site", Name: key})
			if hop.AtLeast != want || suspension.AtLeast != want {
				t.Errorf("%s in %+v: the counts are %+v and %+v, want AtLeast = %v", key, w, hop, suspension, want)
			}
		}
	}
}
