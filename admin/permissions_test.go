package admin

import (
	"bytes"
	"context"
	"crypto/tls"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/cluster/control"
	"quorumta/internal/testenv"
)

// lines collects what is logged.
type lines struct {
	mu   sync.Mutex // guards text
	text bytes.Buffer
}

// Write implements io.Writer.
func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *lines) has(all ...string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for line := range strings.Lines(l.text.String()) {
		found := true
		for _, text := range all {
			found = found && strings.Contains(line, text)
		}
		if found {
			return true
		}
	}
	return false
}

// serveTLS serves the admin port until the test ends, and returns its address and the CA that it trusts.
func serveTLS(t *testing.T, h *testNode, log *lines) (address string, ca *testenv.Cert) {
	t.Helper()
	ca = testenv.NewCA(t)
	address = testenv.ReserveAddress(t).String()
	s := h.loggingTo(log)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() {
		ended <- s.Serve(ctx, Options{Listen: address, TLS: &tls.Config{
			Certificates: []tls.Certificate{loopbackCert(t, ca, "n1")}, ClientCAs: ca.Pool(), ClientAuth: tls.RequireAndVerifyClientCert,
		}})
	}()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return address, ca
}

// Read-only procedures need the viewer role, and unlisted ones the admin role.
func TestEveryProcedureNeedsARole(t *testing.T) {
	mux := (&Server{}).Handler().(*http.ServeMux)
	for _, method := range []string{"ClusterStatus", "ClusterDigest", "ClusterUpgradeStatus", "QueueList", "QueueCount", "QueueShow", "SiteList", "Events"} {
		if procedureAt("/v1/"+method).role != control.RoleViewer {
			t.Errorf("the role of %s = %q, want the viewer role", method, procedureAt("/v1/"+method).role)
		}
	}
	for _, p := range procedures {
		method := p.name
		r, _ := http.NewRequest(http.MethodPost, "/v1/"+method, nil)
		if _, pattern := mux.Handler(r); pattern == "" {
			t.Errorf("%s is classified, but has no handler", method)
		}
	}
	for _, all := range []string{"ClusterToken", "ClusterRemove", "ClusterBackup", "AccessGrant", "AuthorityExchange", "SomethingNew"} {
		if procedureAt("/v1/"+all).role != control.RoleAdmin {
			t.Errorf("the role of %s = %q, want the admin role", all, procedureAt("/v1/"+all).role)
		}
	}
}

// A role may be granted under either name; the answer and the list report the stored value.
func TestRoleNames(t *testing.T) {
	h := open(t)
	address, ca := serveTLS(t, h, &lines{})
	client := api.DialTLS(address, &tls.Config{RootCAs: ca.Pool(), Certificates: []tls.Certificate{loopbackCert(t, ca, "admin")}})
	defer client.Close()
	wait(t, func() bool {
		_, err := client.Call(t.Context(), api.ProcQueueCount, api.CountRequest{})
		return err == nil
	})
	for name, stored := range map[string]control.Role{"viewer": control.RoleViewer, "operator": control.RoleOperator, "admin": control.RoleAdmin} {
		if got := api.RoleName(string(stored)); got != name {
			t.Errorf("%s is shown as %s, want %s", stored, got, name)
		}
		for _, role := range []string{name, string(stored)} {
			a, err := client.Call(t.Context(), api.ProcAccessGrant, api.AccessRequest{Name: "bot-" + role, Role: role, By: "anna"})
			if err != nil || a.Role != string(stored) {
				t.Fatalf("Grant(%s) = %+v, %v, want the stored role value", role, a, err)
			}
			wait(t, func() bool {
				list, err := client.Call(t.Context(), api.ProcAccessList, struct{}{})
				return err == nil && slices.ContainsFunc(list.Access, func(x api.Access) bool { return x.Name == a.Name && x.Role == a.Role })
			})
		}
	}
}

func TestRolesAtTheAdminPort(t *testing.T) {
	h := open(t)
	log := &lines{}
	address, ca := serveTLS(t, h, log)
	first := api.DialTLS(address, &tls.Config{RootCAs: ca.Pool(), Certificates: []tls.Certificate{loopbackCert(t, ca, "admin")}})
	defer first.Close()
	wait(t, func() bool {
		_, err := first.Call(t.Context(), api.ProcQueueCount, api.CountRequest{})
		return err == nil
	})
	with := func(role string) *api.Client {
		t.Helper()
		a, err := first.Call(t.Context(), api.ProcAccessGrant, api.AccessRequest{Name: "bot-" + role, Role: role, By: "anna"})
		if err != nil {
			t.Fatal(err)
		}
		c := api.DialTLS(address, &tls.Config{RootCAs: ca.Pool()})
		c.SetBearerToken(a.Token)
		t.Cleanup(c.Close)
		wait(t, h.node.HasTokens)
		return c
	}
	looker, operator := with("look"), with("operate")
	id := h.submit(t, "to.example")
	if _, err := looker.Call(t.Context(), api.ProcQueueShow, api.ShowRequest{ID: id}); err != nil {
		t.Errorf("Show() as a viewer = %v, want success", err)
	}
	if _, err := looker.Change(t.Context(), api.ProcQueueAction, api.ActionRequest{Action: api.ActionHold, ID: id}); err == nil ||
		!strings.Contains(err.Error(), `"operator"`) {
		t.Errorf("ApplyAction(hold) as a viewer = %v, want an error that names the operator role", err)
	}
	if _, err := operator.Change(t.Context(), api.ProcQueueAction, api.ActionRequest{Action: api.ActionHold, ID: id}); err != nil {
		t.Errorf("ApplyAction(hold) as an operator = %v, want success", err)
	}
	if _, err := operator.CreateJoinToken(t.Context(), time.Hour); err == nil || !strings.Contains(err.Error(), `"admin"`) {
		t.Errorf("Token() as an operator = %v, want an error that names the admin role", err)
	}
	// These requests must be logged even though they fail.
	_, _ = operator.Change(t.Context(), api.ProcQueueBounce, api.BounceRequest{ID: id, Reason: "too late"})
	_, _ = operator.Change(t.Context(), api.ProcSiteSuspend, api.SuspendRequest{Subject: "site", Name: "mx.example"})
	for _, words := range [][]string{
		{"/v1/QueueBounce", "token bot-operate", "too late"}, {"/v1/SiteOrder", "token bot-operate", "mx.example"},
		{"/v1/QueueAct", "token bot-operate"}, {"/v1/AccessGrant", "anna (certificate admin)"}, {"operator refused", "/v1/QueueAct", "bot-look"},
	} {
		if !log.has(words...) {
			t.Errorf("no log line contains all of %q", words)
		}
	}
	// Revoking access ends the streams in progress.
	ended := make(chan error, 1)
	go func() {
		ended <- looker.Events(t.Context(), api.EventsRequest{Follow: true}, func(*api.Event) error { return nil })
	}()
	wait(t, func() bool { return h.submit(t, "to.example") != "" })
	if _, err := first.Change(t.Context(), api.ProcAccessRevoke, api.RevokeRequest{Name: "bot-look", By: "anna"}); err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-ended:
		if err == nil {
			t.Error("the stream ended without an error after access was revoked")
		}
	case <-time.After(time.Minute):
		t.Error("the stream is still open a minute after access was revoked")
	}
	if _, err := looker.Call(t.Context(), api.ProcQueueCount, api.CountRequest{}); err == nil {
		t.Error("Count succeeded after access was revoked")
	}
	secret, _ := api.NewAccessToken()
	if role := h.node.AccessOfToken(secret).Role; role != "" {
		t.Errorf("AccessOfToken(unissued token) = %q, want no role", role)
	}
}
