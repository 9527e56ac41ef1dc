package admin

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/cluster/control"
)

// Every kind of rollback is found by its name, and keeps its stored command.
func TestRollbacksAreFoundInAuditLog(t *testing.T) {
	h := open(t)
	s := h.server
	pushed := &api.PushResponse{Pushed: api.StoredConfiguration{Number: 5}}
	s.Auditor.auditRequest(t.Context(), procedureAt("ConfigurationPush"), api.PushRequest{Text: "a", ConfirmSeconds: 60}, pushed, nil)
	s.Auditor.auditRequest(t.Context(), procedureAt("ConfigurationConfirm"), api.ConfirmRequest{Number: 5}, &api.UnconfirmedPush{Number: 5}, nil)
	s.Auditor.auditRequest(t.Context(), procedureAt("ConfigurationPush"), api.PushRequest{Number: 3, Force: true}, pushed, nil)
	s.Auditor.auditRequest(t.Context(), procedureAt("ConfigurationConfirm"),
		api.ConfirmRequest{Rollback: true}, &api.UnconfirmedPush{Number: 5, RollbackReason: "requested"}, nil)
	s.Auditor.auditRequest(t.Context(), procedureAt("ConfigurationConfirm"), api.ConfirmRequest{Rollback: true}, nil, errors.New("nothing awaits confirmation"))
	for _, words := range []string{"rollback", "rolled back", "cluster config back"} {
		found, err := s.Auditor.listAudit(t.Context(), &api.AuditRequest{Query: words})
		if err != nil {
			t.Fatal(err)
		}
		var stored []string
		for _, a := range found.Records {
			stored = append(stored, strings.TrimPrefix(a.Action, "cluster config "))
		}
		if slices.Sort(stored); strings.Join(stored, " ") != "back confirm push" {
			t.Errorf("a search for %q found %+v, want the three rollbacks", words, found.Records)
		}
	}
}

func TestDeniedRequestsAreAudited(t *testing.T) {
	h := open(t)
	s := h.server
	viewer, id := s.ClientFor("watcher", api.Permissions{Role: string(control.RoleViewer)}), h.submit(t, "to.example")
	_, _ = viewer.Change(t.Context(), api.ProcQueueAction, api.ActionRequest{Action: api.ActionRemove, ID: id, By: "lena", Reason: "tidy"})
	_, _ = viewer.Call(t.Context(), api.ProcAccessGrant, api.AccessRequest{Name: "secret", Role: "admin"})
	_, _ = s.ClientFor("nobody", api.Permissions{Role: string("")}).Change(t.Context(), api.ProcQueueAction, api.ActionRequest{Action: api.ActionHold, ID: id})
	found := map[string]api.AuditRecord{}
	wait(t, func() bool {
		for _, a := range auditRecords(t, s) {
			found[a.Action] = a
		}
		return len(found) >= 2
	})
	if a := found["queue remove"]; a.By != "watcher" || a.Reason != "tidy" ||
		len(a.Affected) != 1 || a.Count != 0 || !strings.Contains(a.Error, "operator role") {
		t.Errorf("record of the removal = %+v, want a denial for watcher with the message and reason", a)
	}
	if a := found["grant access"]; len(found) != 2 || a.By != "watcher" || len(a.Affected) > 0 {
		t.Errorf("records = %+v, want the grant without its details, and nothing for the unknown caller", found)
	}
}

// A denied request is recorded under the command that the user ran.
func TestDeniedConfigurationCommandsAreNamed(t *testing.T) {
	h := open(t)
	s := h.server
	_, _ = s.ClientFor("a", api.Permissions{Role: string(control.RoleViewer)}).Call(t.Context(), api.ProcConfigurationPush, api.PushRequest{Text: "secret"})
	_, _ = s.ClientFor("b", api.Permissions{Role: string(control.RoleViewer)}).Call(t.Context(), api.ProcConfigurationPush, api.PushRequest{Number: 3})
	_, _ = s.ClientFor("c", api.Permissions{Role: string(control.RoleViewer)}).Call(t.Context(), api.ProcConfigurationConfirm, api.ConfirmRequest{Number: 3})
	_, _ = s.ClientFor("d", api.Permissions{Role: string(control.RoleViewer)}).
		Call(t.Context(), api.ProcConfigurationConfirm, api.ConfirmRequest{Rollback: true})
	_ = s.ClientFor("e", api.Permissions{Role: string(control.RoleViewer)}).
		Stream(t.Context(), api.ProcConfigurationPreview, api.PreviewRequest{}, func(*api.PreviewPart) error { return nil })
	want := map[string]string{"a": "push", "b": "back", "c": "confirm", "d": "back", "e": "diff --since"}
	wait(t, func() bool { return len(auditRecords(t, s)) == len(want) })
	for _, a := range auditRecords(t, s) {
		if a.Action != "cluster config "+want[a.By] || a.Arguments != "" {
			t.Errorf("record = %+v, want cluster config %s without details", a, want[a.By])
		}
	}
}

func TestAuditUsesDocumentedRoleNames(t *testing.T) {
	if a := describeRequest(procedureAt("AccessGrant"), []byte(`{"name":"ann","role":"look"}`)); a.Arguments != "role viewer" {
		t.Errorf("details = %q, want role viewer", a.Arguments)
	}
}

// A client cannot multiply the records by varying its token, address or request.
func TestRefusedTokensAreAuditedInGroups(t *testing.T) {
	s := open(t).server
	handler := s.authorize(s.Handler(), &connTracker{})
	for i := range 50 {
		r, w := httptest.NewRequest(http.MethodPost, fmt.Sprint("https://n1/v1/X", i), nil), httptest.NewRecorder()
		r.RemoteAddr = fmt.Sprintf("192.0.2.%d:4000", i)
		r.Header.Set("Authorization", fmt.Sprint("Bearer wrong", i))
		if handler.ServeHTTP(w, r); w.Code != http.StatusForbidden || !strings.Contains(w.Body.String(), "revoked or expired") {
			t.Fatalf("response = %d %s, want a refusal that mentions revocation", w.Code, w.Body)
		}
	}
	found := auditRecords(t, s, "failed-login")
	if len(found) != 2 || len(auditRecords(t, s)) != 2 || found[0].Repeats+found[1].Repeats != 49 ||
		found[0].Arguments+found[1].Arguments != "admin port; from 192.0.2.0" || found[0].By != "an invalid token" {
		t.Errorf("records = %+v, want the first refusal with its address, and one for the other 49", found)
	}
}
