package admin

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/cluster/control"
)

// auditRecords returns the server's audit records of some classes, or of all.
func auditRecords(t *testing.T, s *Server, classes ...string) []api.AuditRecord {
	t.Helper()
	found, err := s.Auditor.listAudit(t.Context(), &api.AuditRequest{Classes: classes, Limit: maxPageLimit})
	if err != nil {
		t.Fatal(err)
	}
	return found.Records
}

// A procedure can be registered only through the functions that audit it.
func TestEveryProcedureIsAudited(t *testing.T) {
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if file == "upgrading.go" {
			continue // it runs before the audit log exists, and saves its own record, which TestUpgradeWithoutAMember checks
		}
		if found := regexp.MustCompile(`connect\.New\w+Handler\w*\(|mux\.Handle\w*\(`).Find(text); found != nil &&
			file != "dispatch.go" && !strings.HasSuffix(file, "_test.go") {
			t.Errorf("%s calls %s), which bypasses the audit log; use unary or stream", file, found)
		}
	}
}

func TestReadsAreAudited(t *testing.T) {
	h := open(t)
	s, ctx, id := h.server, t.Context(), h.submit(t, "to.example")
	viewer, team := s.ClientFor("vera", api.Permissions{Role: string(control.RoleViewer)}),
		s.ClientFor("tom", api.Permissions{View: []string{"client:192.0.2.1"}})
	ignore := func(*api.Event) error { return nil }
	for limit := range 3 { // a refresh, or another page
		_, _ = viewer.Call(ctx, api.ProcMessageSearch, api.SearchRequest{Query: "r1@to.example", Limit: limit})
	}
	_, _ = viewer.Call(ctx, api.ProcQueueCount, api.CountRequest{})
	_, _ = viewer.Call(ctx, api.ProcQueueCount, api.CountRequest{GroupBy: "sender"})
	_, _ = viewer.Call(ctx, api.ProcClusterStatus, struct{}{})
	_ = viewer.Events(ctx, api.EventsRequest{ID: id}, ignore)
	_ = team.Events(ctx, api.EventsRequest{ID: id}, ignore)
	_, _ = team.Call(ctx, api.ProcQueueShow, api.ShowRequest{ID: id})
	_, _ = viewer.Call(api.WithoutAudit(ctx), api.ProcMessageSearch, api.SearchRequest{})
	respond(t, s.authorize(s.Handler(), nil), api.Permissions{Role: string(control.RoleAdmin)},
		"ConfigurationForecast", `{"text":"password: hunter2","since":"2020-01-01T00:00:00Z"}`)
	var got []string
	for _, a := range auditRecords(t, s, "read") {
		got = append(got, fmt.Sprint(a.By, "|", a.Action, "|", a.Arguments, "|", len(a.Affected), "|", a.Repeats))
	}
	want := []string{
		"tom|events||1|0", "tom|queue show||1|0", "vera|events||1|0", "vera|queue count|by sender|0|0",
		"vera|search|query r1@to.example|0|0", "vera|search|query r1@to.example|0|2",
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("recorded reads = %q, want %q", got, want)
	}
	if previews := auditRecords(t, s, "admin"); len(previews) == 0 || strings.Contains(fmt.Sprint(previews), "hunter2") {
		t.Errorf("records of the preview = %+v, want some, without the configuration", previews)
	}
	if _, err := s.ClientFor("otto", api.Permissions{Role: string(control.RoleOperator)}).
		Change(ctx, api.ProcQueueAction, api.ActionRequest{Action: api.ActionHold, ID: id}); err != nil {
		t.Fatal(err)
	}
	if own, err := team.Call(ctx, api.ProcAuditList, api.AuditRequest{}); err != nil ||
		len(own.Records) != 1 || own.Records[0].By != "otto" || own.Records[0].Number != 0 {
		t.Errorf("the team's audit log = %+v, %v, want only the hold, without its number", own, err)
	}
	if _, err := team.FollowAudit(ctx, api.AuditFollowRequest{}); err == nil || !strings.Contains(err.Error(), "for all applications") {
		t.Errorf("FollowAudit() for a team = %v, want permission denied", err)
	}
}

func TestRevokingAName(t *testing.T) {
	h := open(t)
	s, ctx := h.server, t.Context()
	s.Access.lookupWebUser = func(_ context.Context, name string) WebUser {
		return map[string]WebUser{"Lena": KnownWebUser, "sso": PossibleWebUser}[name]
	}
	client := s.ClientFor("root", api.Permissions{Role: string(control.RoleAdmin)})
	for _, q := range []api.AccessRequest{{Name: "lena", Role: "admin"}, {Name: "spare", Role: "admin", By: "lena"}} {
		if _, err := client.Call(ctx, api.ProcAccessGrant, q); err != nil {
			t.Fatal(err)
		}
	}
	done, err := client.Change(ctx, api.ProcAccessRevoke, api.RevokeRequest{Name: "Lena"})
	at, blocked := s.Access.WebRevocation("LENA")
	if notes := strings.Join(done.Notes(), "\n"); err != nil || done.Changed != 2 || !blocked || h.node.Map().HasAccess("lena") ||
		!strings.Contains(notes, "not revoked: certificates and tokens that Lena has issued to spare") {
		t.Fatalf("Revoke() = %+v, %v, blocked: %t; want the token and the logins revoked, and what remains", done, err, blocked)
	}
	if done, err := client.Change(ctx, api.ProcAccessRevoke, api.RevokeRequest{Name: "Lena", Ensure: true}); err != nil || done.Changed != 0 {
		t.Errorf("repeated Revoke() = %+v, %v, want no change", done, err)
	}
	if done, err := client.Change(ctx, api.ProcAccessRevoke, api.RevokeRequest{Name: "sso"}); err != nil || len(done.Warnings) != 1 {
		t.Errorf("Revoke(a name that only a provider can know) = %+v, %v, want a warning", done, err)
	}
	s.Auditor.RecordLogin(api.WebLogin{User: "linked", Method: "link"})
	if _, err := client.Change(ctx, api.ProcAccessRevoke, api.RevokeRequest{Name: "linked"}); err != nil {
		t.Errorf("Revoke(a name with only a session) = %v", err)
	}
	if _, err := client.Change(ctx, api.ProcAccessRevoke, api.RevokeRequest{Name: "typo"}); err == nil {
		t.Error("Revoke(an unknown name) succeeded")
	}
	if _, err := client.Change(ctx, api.ProcAccessAllow, api.AllowRequest{Name: "lena"}); err != nil {
		t.Fatal(err)
	}
	list, err := client.Call(ctx, api.ProcAccessList, struct{}{})
	if still, blocked := s.Access.WebRevocation("lena"); blocked || !still.Equal(at) || err != nil || len(list.Blocked) != 2 {
		t.Errorf("after Allow(), lena is blocked: %t, since %v, and the list is %+v, %v; want only her sessions revoked, and two other names", blocked, still, list, err)
	}
}
