package admin

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/cluster/control"
	"quorumta/cluster/group"
	"quorumta/mail"
)

// summarize formats the counts of a result.
func summarize(d api.Result) string {
	text := fmt.Sprint(d.Changed, " of ", d.Matched)
	for _, s := range d.Skipped {
		text += fmt.Sprint(", ", s.Count, " ", s.Reason)
	}
	return text
}

// Each command runs twice: its dry run must predict the result and not count as an action.
func TestResultsAndDryRuns(t *testing.T) {
	h := open(t)
	s := h.server
	client, ctx := s.ClientFor("ann", api.Permissions{Role: string(control.RoleOperator)}), t.Context()
	one, two := h.submit(t, "one.example"), h.submit(t, "two.example")
	steps := []struct {
		action    api.Action
		id        mail.MessageID
		selection api.Selection
		want      string
	}{
		{"hold", "", api.Selection{Query: "to:one.example r1"}, "1 of 1"},
		{"hold", one, api.Selection{}, "0 of 1, 1 already held"},
		{"hold", "", api.Selection{App: "billing"}, "0 of 0"},
		{"retry", one, api.Selection{}, "0 of 1, 1 held; release it first"},
		{"retry", "", api.Selection{App: "client:192.0.2.1"}, "1 of 2, 1 held; release it first"},
		{"release", two, api.Selection{}, "0 of 1, 1 not held"},
		{"resume", two, api.Selection{}, "0 of 1, 1 not restored from a backup"},
		{"reroute", "", api.Selection{Sender: "from.example"}, "0 of 2, 2 not rerouted"},
		{"remove", "", api.Selection{Query: "-is:held", Login: "bob"}, "0 of 0"},
		{"remove", "", api.Selection{Query: "-is:held"}, "1 of 1"},
		{"release", "", api.Selection{State: "held"}, "1 of 1"},
	}
	for _, x := range steps {
		for _, dry := range []bool{true, false} {
			var done api.Result
			var err error
			if x.action == "reroute" {
				done, err = client.Change(ctx, api.ProcQueueReroute, api.RerouteRequest{Selection: x.selection, DryRun: dry})
			} else {
				done, err = client.Change(ctx, api.ProcQueueAction, api.ActionRequest{Action: x.action, ID: x.id, Selection: x.selection, DryRun: dry})
			}
			if got := summarize(done); err != nil || got != x.want || dry && len(done.Messages) != done.Changed {
				t.Errorf("%+v, dry run %v: %s, %v (%+v)", x, dry, got, err, done)
			}
		}
	}
	edit := api.EditRequest{ID: one, Drop: []string{"r1@one.example"}, DryRun: true}
	for range 2 { // a real edit could not be repeated
		if done, err := client.Change(ctx, api.ProcQueueEdit, edit); err != nil || !done.DryRun || done.Changed != 1 || len(done.Messages) != 1 {
			t.Errorf("dry run of an edit = %+v, %v, want one message", done, err)
		}
	}
	edit.Drop = []string{"absent@one.example"}
	if _, err := client.Change(ctx, api.ProcQueueEdit, edit); err == nil {
		t.Error("the dry run of an impossible edit succeeded")
	}
	if _, err := client.Call(ctx, api.ProcQueueResend, api.ResendRequest{ID: one, DryRun: true}); err == nil ||
		!strings.Contains(err.Error(), "still in the queue") {
		t.Errorf("dry run of resending a queued message: %v, want a refusal", err)
	}
	records, err := client.Call(ctx, api.ProcAuditList, api.AuditRequest{Classes: []string{"mail"}})
	if err != nil || len(records.Records) != len(steps) {
		t.Fatalf("Audit() = %+v, %v, want one record for each command", records, err)
	}
	var recorded, want []string
	for i, a := range records.Records {
		recorded, want = append(recorded, summarize(api.Result{Changed: a.Count, Matched: a.Matched, Skipped: a.Skipped})), append(want, steps[i].want)
	}
	if slices.Sort(recorded); !slices.Equal(recorded, slices.Sorted(slices.Values(want))) {
		t.Errorf("the audit log has %q, want %q", recorded, want)
	}
	for _, filter := range []string{
		`"sender":""`, `"Domain":null`, `"query":""`, `"query":" "`, `"query":"from:"`, `"app":" "`, `"domain":"."`, `"tenant":"x"`,
	} {
		r, w := httptest.NewRequest(http.MethodPost, "/v1/QueueAct", strings.NewReader(`{"act":"remove","by":"ann","state":"due",`+filter+`}`)),
			httptest.NewRecorder()
		r.Header.Set("Content-Type", "application/json")
		if s.Handler().ServeHTTP(w, r); w.Code != http.StatusBadRequest {
			t.Errorf("a removal with %s: %d %s, want 400", filter, w.Code, w.Body)
		}
	}
}

// The counts survive the error that stops a command.
func TestFailedBounceReportsItsCounts(t *testing.T) {
	h := open(t)
	h.submit(t, "one.example")
	lost := h.submit(t, "two.example")
	h.bounce = func(id mail.MessageID) error {
		if id == lost {
			return group.ErrUnknownOutcome
		}
		return nil
	}
	done, err := h.client.Change(t.Context(), api.ProcQueueBounce, api.BounceRequest{All: true, By: "ann"})
	if !errors.Is(err, api.ErrOutcomeUnknown) || !done.OutcomeUnknown || done.UnknownCount != 1 || done.Matched != 2 {
		t.Errorf("Bounce() = %+v, %v, want 2 matches and 1 unknown outcome", done, err)
	}
}

func TestSuspensionWithoutEffectIsReported(t *testing.T) {
	h := open(t)
	h.submit(t, "mail.one.example")
	for _, x := range []struct {
		resume              bool
		subject, name, want string
	}{
		{false, "domain", "mail.one.example", ""},
		{false, "domain", "mail.one.example", "already in effect"},
		{false, "sender", "a@from.example", ""},
		{false, "application", "client:192.0.2.1", ""},
		{false, "domain", "one.example", "no queued or recent mail"},
		{false, "login", "shpo", "no queued or recent mail"},
		{false, "site", "mx.example:25", "matches no destination"},
		{false, "sender", "Shop <a@from.example>", "could match no mail"},
		{false, "sender", "<>", "cannot suspend or resume"},
		{false, "domain", "r1@one.example", "could match no mail"},
		{false, "domain", "*.example", "could match no mail"},
		{false, "login", "shop*", "could match no mail"},
		{false, "site", "10.0.0.0/24", "could match no mail"},
		{false, "domain", ".example", "could match no mail"},
		{true, "site", "mx.example", `site resume "mx.example:25"`},
		{true, "site", "shpo", `site resume --login "shpo"`},
		{true, "login", "other", "is not suspended"},
		{true, "login", "shpo", ""},
	} {
		done, err := h.client.Change(t.Context(), api.ProcSiteSuspend, api.SuspendRequest{Subject: x.subject, Name: x.name, Resume: x.resume, By: "ann"})
		if got := strings.Join(done.Notes(), "; ") + done.Error; !strings.Contains(got, x.want) || (got == "") != (x.want == "") {
			t.Errorf("%+v: %q, %v", x, got, err)
		}
	}
	if done, err := h.client.Change(t.Context(), api.ProcSiteReroute, api.Reroute{Domain: "one.example", By: "ann"}); err != nil ||
		done.Changed != 0 || len(done.Warnings) != 1 {
		t.Errorf("clearing an override that does not exist = %+v, %v, want a warning", done, err)
	}
}

func TestSelectionsRefusePatternsAndLists(t *testing.T) {
	for q, valid := range map[api.Selection]bool{
		{Sender: "*@corp.example"}: false, {Sender: "a@x.example b@x.example"}: false, {Domain: "a.example,b.example"}: false,
		{Domain: ".a.example"}: false, {Domain: "ann@a.example"}: false, {Login: "ann,bob"}: false, {App: "login:*"}: false,
		{Sender: "<>"}: true, {Sender: `"a, b"@x.example`}: true, {Domain: "@Bücher.example."}: true, {Login: "Ann Lee"}: true,
	} {
		if _, err := ParseSelection(q, time.Now()); (err == nil) != valid {
			t.Errorf("ParseSelection(%+v) = %v, want valid = %t", q, err, valid)
		}
	}
}

func TestHistoryHasTheReasonForARelease(t *testing.T) {
	h := open(t)
	for _, byID := range []bool{true, false} {
		id := h.submitToTwo(t, "shop", false)
		for _, q := range []api.ActionRequest{{Action: api.ActionHold}, {Action: api.ActionRelease, Reason: "checked"}} {
			q.By, q.All = "ann", !byID
			if byID {
				q.ID = id
			}
			if _, err := h.client.Change(t.Context(), api.ProcQueueAction, q); err != nil {
				t.Fatal(err)
			}
		}
		show, err := h.client.Call(t.Context(), api.ProcQueueShow, api.ShowRequest{ID: id})
		if err != nil {
			t.Fatal(err)
		}
		if last := show.History[len(show.History)-1]; last.Event != "released" || last.Reason != "checked" {
			t.Errorf("the last event is %+v, want the release with its reason", last)
		}
	}
}
