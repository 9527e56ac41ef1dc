package admin

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/state"
)

// submitToTwo queues a message from an application to a@ and b@x.example. If quarantined is set, a rule holds b.
func (h *testNode) submitToTwo(t *testing.T, application string, quarantined bool) mail.MessageID {
	t.Helper()
	u, err := h.queue.Begin(t.Context(), nil, nil, func(mail.MessageID) []byte { return nil })
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(u, "Subject: x\r\n\r\nhello\r\n"); err != nil {
		t.Fatal(err)
	}
	s := intake.Submission{AssignedApplication: mail.NamedApplication(application), Envelope: mail.Envelope{
		From:       mail.Address{Local: "from", Domain: "x.example"},
		Recipients: []mail.Recipient{{Address: mail.Address{Local: "a", Domain: "x.example"}}, {Address: mail.Address{Local: "b", Domain: "x.example"}}},
	}}
	if quarantined {
		s.PolicyActions = []event.PolicyAction{{Rule: "leak", Hold: true, Recipients: []uint32{1}}}
	}
	id, err := u.Commit(s)
	if err != nil {
		t.Fatal(err)
	}
	return id
}

func TestTeamsNeedPrivileges(t *testing.T) {
	const (
		dropB, dropBoth = `QueueEdit "drop":["b@x.example"]`, `QueueEdit "drop":["a@x.example","b@x.example"]`
		hold, release   = `QueueAct "act":"hold"`, `QueueAct "act":"release"`
		bounce          = `QueueBounce "why":"stuck"`
	)
	newRecipients, quarantine := []string{api.PrivilegeNewRecipients}, []string{api.PrivilegeReleaseQuarantine}
	h := openWithRecords(t)
	h.bounce = func(id mail.MessageID) error { return h.queue.Bounce(t.Context(), id, &event.Bounced{By: "ann"}, nil) }
	handler := h.server.authorize(h.server.Handler(), nil)
	send := func(p api.Permissions, id mail.MessageID, request string) string {
		method, fields, _ := strings.Cut(request, " ")
		return respond(t, handler, p, method, fmt.Sprintf(`{"id":%q,%s}`, id, fields))
	}
	unlimited := api.Permissions{Role: api.StoredRole("operator")}
	for _, c := range []struct {
		quarantined bool
		before      []string // the requests of an unlimited operator
		request     string
		needs       []string
	}{
		{false, nil, `QueueEdit "add":["new@x.example"]`, newRecipients},
		{false, nil, `QueueEdit "add":["from@x.example"],"dry_run":true`, newRecipients},
		{false, nil, `QueueEdit "replace":[{"old":"a@x.example","new":"new@x.example"}]`, newRecipients},
		{false, []string{dropB}, `QueueEdit "add":["b@X.example"]`, nil},
		{false, []string{dropBoth}, `QueueResend "to":["a@x.example","new@x.example"]`, newRecipients},
		{false, []string{dropBoth}, `QueueResend "to":["b@x.example"]`, nil},
		{false, []string{hold}, release, nil},
		{true, nil, dropB, nil},
		{true, nil, release, quarantine},
		{true, nil, release + `,"recipients":["b@x.example"]`, quarantine},
		{true, nil, dropB + `,"add":["b@x.example"]`, quarantine},
		{true, nil, `QueueEdit "replace":[{"old":"a@x.example","new":"b@x.example"}]`, quarantine},
		{true, nil, `QueueEdit "add":["new@x.example"]`, api.Privileges},
		{true, []string{`QueueEdit "add":["new@x.example"]`, bounce}, `QueueResend "to":["new@x.example"]`, quarantine},
		{true, []string{dropB, hold, release}, `QueueEdit "add":["b@x.example"]`, quarantine},
		{true, []string{bounce}, `QueueResend "why":"all"`, quarantine},
		{true, []string{dropBoth}, `QueueResend "to":["b@x.example"]`, quarantine},
		{true, []string{dropBoth}, `QueueResend "to":["a@x.example"]`, nil},
		{true, []string{release, bounce}, `QueueResend "why":"all"`, nil},
	} {
		users := []api.Permissions{unlimited}
		for _, granted := range [][]string{nil, newRecipients, quarantine, api.Privileges} {
			p := api.Permissions{Role: api.StoredRole("viewer"), Operate: []string{"shop", "other"}}
			p.Allow(granted, []string{"shop"})
			p.Allow(api.Privileges, []string{"other"})
			users = append(users, p)
		}
		for i, p := range users {
			id := h.submitToTwo(t, "shop", c.quarantined)
			for _, request := range c.before {
				if got := send(unlimited, id, request); !strings.HasPrefix(got, "200 ") {
					t.Fatalf("%s = %s", request, got)
				}
			}
			want := "200 "
			if i > 0 && slices.ContainsFunc(c.needs, func(n string) bool { return !slices.Contains(p.Allowed[n], "shop") }) {
				want = "403 "
			}
			if got := send(p, id, c.request); !strings.HasPrefix(got, want) {
				t.Errorf("%+v with %+v = %s, want %s", c, p, got, want)
			}
		}
	}
	wait(t, func() bool {
		denied, err := h.client.Call(t.Context(), api.ProcAuditList, api.AuditRequest{Classes: []string{"denied"}})
		return err == nil && len(denied.Records) > 0
	})
}

// A team's release lifts an operator's hold, and the quarantine under it only for applications with the privilege.
func TestReleaseKeepsQuarantine(t *testing.T) {
	h := open(t)
	p := api.Permissions{Operate: []string{"shop", "payroll"}}
	p.Allow([]string{api.PrivilegeReleaseQuarantine}, []string{"shop"})
	team := h.server.ClientFor("ann", p)
	shop, payroll := h.submitToTwo(t, "shop", true), h.submitToTwo(t, "payroll", true)
	for _, q := range []api.ActionRequest{{All: true}, {ID: payroll}} {
		for _, q.Action = range []api.Action{api.ActionHold, api.ActionRelease} {
			done, err := team.Change(t.Context(), api.ProcQueueAction, q)
			if err != nil || (len(done.Warnings) == 1) != (q.Action == api.ActionRelease) {
				t.Fatalf("ApplyAction(%+v) = %+v, %v", q, done, err)
			}
		}
		for id, want := range map[mail.MessageID]state.Phase{shop: state.Pending, payroll: state.Held} {
			if m, err := h.queue.QueuedMessage(t.Context(), id); err != nil || m.Held || m.Recipients[1].Phase != want {
				t.Errorf("after %+v the message is %+v, %v; want the phase %v", q, m, err, want)
			}
		}
	}
}

// A bulk resend needs no privilege, so it must not reach a quarantined recipient that has been bounced or dropped.
func TestBulkResendKeepsQuarantine(t *testing.T) {
	h := openWithRecords(t)
	handler := h.server.authorize(h.server.Handler(), nil)
	for name, complete := range map[string]func(mail.MessageID) error{
		"bounced": func(id mail.MessageID) error { return h.queue.Bounce(t.Context(), id, &event.Bounced{By: "ann"}, nil) },
		"dropped": func(id mail.MessageID) error {
			return errOf(h.client.Change(t.Context(), api.ProcQueueEdit, api.EditRequest{ID: id, Drop: []string{"b@x.example"}, By: "ann"}))
		},
	} {
		id := h.submitToTwo(t, "shop", true)
		failed := queue.Outcome{ID: id, Events: []event.Event{&event.Failed{Recipients: []uint32{0}}}}
		if err := errors.Join(h.queue.CommitOutcome(t.Context(), failed), complete(id)); err != nil {
			t.Fatal(err)
		}
		request := fmt.Sprintf(`{"id":%q,"dry_run":true}`, id)
		got := respond(t, handler, api.Permissions{Operate: []string{"shop"}}, string(api.ProcQueueResendAll), request)
		if !strings.Contains(got, `"a@x.example"`) || strings.Contains(got, "b@x.example") {
			t.Errorf("after b was %s, the preview is %s; want only a", name, got)
		}
	}
}

func TestTokenCarriesPrivileges(t *testing.T) {
	h := open(t)
	q := api.AccessRequest{Name: "ann", Role: "operator", Applications: []string{"shop"}, Allow: []string{"everything"}}
	if errOf(h.client.Call(t.Context(), api.ProcAccessGrant, q)) == nil {
		t.Error("an unknown privilege was granted")
	}
	q.Allow = []string{api.PrivilegeNewRecipients}
	a, err := h.client.Call(t.Context(), api.ProcAccessGrant, q)
	if err != nil {
		t.Fatal(err)
	}
	secret, err := api.ParseAccessToken(a.Token)
	if err != nil {
		t.Fatal(err)
	}
	wait(t, h.node.HasTokens)
	if p := PermissionsOf(h.node.AccessOfToken(secret)); !p.HasPrivilege(api.PrivilegeNewRecipients, "shop") ||
		p.HasPrivilege(api.PrivilegeReleaseQuarantine, "shop") {
		t.Errorf("the token has %+v, want only %s", p, api.PrivilegeNewRecipients)
	}
}
