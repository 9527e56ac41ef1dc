package admin

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/admin/audit"
	"quorumta/cluster/control"
	"quorumta/internal/formatversion"
)

// withAudit returns another server for the node, with an audit log.
func (h *testNode) withAudit() *Server {
	log := slog.New(slog.DiscardHandler)
	return &Server{node: h.node, queue: h.queue, log: log, records: Records{Audit: audit.New(audit.Options{Node: "n1", Queue: h.queue, Log: log})}}
}

// auditRecords returns the server's audit records of some classes, or of all.
func auditRecords(t *testing.T, s *Server, classes ...string) []api.AuditRecord {
	t.Helper()
	found, err := s.listAudit(t.Context(), &api.AuditRequest{Classes: classes, Limit: maxPageLimit})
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
		if found := regexp.MustCompile(`connect\.New\w+Handler\w*\(|mux\.Handle\w*\(`).Find(text); found != nil && file != "dispatch.go" && !strings.HasSuffix(file, "_test.go") {
			t.Errorf("%s calls %s), which bypasses the audit log; use unary or stream", file, found)
		}
	}
}

func TestReadsAreAudited(t *testing.T) {
	h := open(t)
	s, ctx, id := h.withAudit(), t.Context(), h.submit(t, "to.example")
	viewer, team := s.ClientFor("vera", api.Permissions{Role: string(control.RoleViewer)}), s.ClientFor("tom", api.Permissions{View: []string{"client:192.0.2.1"}})
	ignore := func(*api.Event) error { return nil }
	for limit := range 3 { // a refresh, or another page
		_, _ = viewer.Search(ctx, api.SearchRequest{Query: "r1@to.example", Limit: limit})
	}
	_, _ = viewer.Count(ctx, api.CountRequest{})
	_, _ = viewer.Count(ctx, api.CountRequest{GroupBy: "sender"})
	_, _ = viewer.Status(ctx)
	_ = viewer.Events(ctx, api.EventsRequest{ID: id}, ignore)
	_ = team.Events(ctx, api.EventsRequest{ID: id}, ignore)
	_, _ = team.Show(ctx, api.ShowRequest{ID: id})
	_, _ = viewer.Search(api.WithoutAudit(ctx), api.SearchRequest{})
	respond(t, s.authorize(s.Handler(), nil), api.Permissions{Role: string(control.RoleAdmin)}, "ConfigurationForecast", `{"text":"password: hunter2","since":"2020-01-01T00:00:00Z"}`)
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
	if _, err := s.ClientFor("otto", api.Permissions{Role: string(control.RoleOperator)}).ApplyAction(ctx, api.ActionRequest{Action: api.ActionHold, ID: id}); err != nil {
		t.Fatal(err)
	}
	if own, err := team.Audit(ctx, api.AuditRequest{}); err != nil || len(own.Records) != 1 || own.Records[0].By != "otto" || own.Records[0].Number != 0 {
		t.Errorf("the team's audit log = %+v, %v, want only the hold, without its number", own, err)
	}
	if _, err := team.FollowAudit(ctx, api.AuditFollowRequest{}); err == nil || !strings.Contains(err.Error(), "for all applications") {
		t.Errorf("FollowAudit() for a team = %v, want permission denied", err)
	}
}

func TestRevokingAName(t *testing.T) {
	h := open(t)
	s, ctx := h.withAudit(), t.Context()
	s.SetWebUsers(func(_ context.Context, name string) WebUser {
		return map[string]WebUser{"Lena": KnownWebUser, "sso": PossibleWebUser}[name]
	})
	wait(t, func() bool { return h.node.Map().FormatVersion >= formatversion.Revocations })
	client := s.ClientFor("root", api.Permissions{Role: string(control.RoleAdmin)})
	for _, q := range []api.AccessRequest{{Name: "lena", Role: "admin"}, {Name: "spare", Role: "admin", By: "lena"}} {
		if _, err := client.Grant(ctx, q); err != nil {
			t.Fatal(err)
		}
	}
	done, err := client.Revoke(ctx, api.RevokeRequest{Name: "Lena"})
	at, blocked := s.WebRevocation("LENA")
	if notes := strings.Join(done.Notes(), "\n"); err != nil || done.Changed != 2 || !blocked || h.node.Map().HasAccess("lena") || !strings.Contains(notes, "not revoked: certificates and tokens that Lena has issued to spare") {
		t.Fatalf("Revoke() = %+v, %v, blocked: %t; want the token and the logins revoked, and what remains", done, err, blocked)
	}
	if done, err := client.Revoke(ctx, api.RevokeRequest{Name: "Lena", Ensure: true}); err != nil || done.Changed != 0 {
		t.Errorf("repeated Revoke() = %+v, %v, want no change", done, err)
	}
	if done, err := client.Revoke(ctx, api.RevokeRequest{Name: "sso"}); err != nil || len(done.Warnings) != 1 {
		t.Errorf("Revoke(a name that only a provider can know) = %+v, %v, want a warning", done, err)
	}
	s.RecordLogin(api.WebLogin{User: "linked", Method: "link"})
	if _, err := client.Revoke(ctx, api.RevokeRequest{Name: "linked"}); err != nil {
		t.Errorf("Revoke(a name with only a session) = %v", err)
	}
	if _, err := client.Revoke(ctx, api.RevokeRequest{Name: "typo"}); err == nil {
		t.Error("Revoke(an unknown name) succeeded")
	}
	if _, err := client.Allow(ctx, api.AllowRequest{Name: "lena"}); err != nil {
		t.Fatal(err)
	}
	list, err := client.AccessList(ctx)
	if still, blocked := s.WebRevocation("lena"); blocked || !still.Equal(at) || err != nil || len(list.Blocked) != 2 {
		t.Errorf("after Allow(), lena is blocked: %t, since %v, and the list is %+v, %v; want only her sessions revoked, and two other names", blocked, still, list, err)
	}
}
