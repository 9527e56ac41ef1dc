package auth

import (
	"context"
	"log/slog"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"reflect"
	"testing"

	"quorumta/admin/api"
)

// teamRoles has an unlimited viewer, and two teams with overlapping members.
func teamRoles() Roles {
	return Roles{Viewer: []string{"max"}, Teams: []Team{
		{Applications: []string{"shop"}, Viewer: []string{"ann", "group:support"}, Operator: []string{"max"}},
		{Applications: []string{"billing"}, Operator: []string{"ann", "group:finance"}},
	}}
}

func TestPasswordsOfTeams(t *testing.T) {
	d := New(Options{
		Roles: teamRoles(), Keys: NewKeys(noPeers), Log: slog.New(slog.DiscardHandler),
		Check: func(_ context.Context, _ netip.Addr, name, _ string) (string, error) { return name, nil },
	})
	for name, want := range map[string]api.Permissions{
		"ann": {View: []string{"shop"}, Operate: []string{"billing"}}, "max": {Role: RoleViewer, Operate: []string{"shop"}}, "support": {},
	} {
		v, w := &visitor{}, httptest.NewRecorder()
		err := d.Login(w, v.request(), name, "secret")
		v.keep(w)
		if got := d.Authenticate(v.request()).Permissions; !reflect.DeepEqual(got, want) || (err != nil) != want.IsZero() {
			t.Errorf("%s has %+v after the error %v, want %+v", name, got, err, want)
		}
	}
}

func TestOpenIDGroupsOfTeams(t *testing.T) {
	p, keys, log := newProvider(t), NewKeys(noPeers), slog.New(slog.DiscardHandler)
	d := New(Options{Roles: teamRoles(), Keys: keys, Log: log, OpenID: &OpenID{Issuer: p.URL, ClientID: "view", URL: "https://mail.example", Client: p.Client()}})
	v, w := &visitor{}, httptest.NewRecorder()
	if err := d.BeginOpenID(w, v.request(), "/"); err != nil {
		t.Fatal(err)
	}
	v.keep(w)
	at, err := url.Parse(w.Header().Get("Location"))
	if err != nil {
		t.Fatal(err)
	}
	p.asked, p.claims = at.Query(), map[string]any{"email": "tom@corp.example", "email_verified": true, "groups": []string{"support", "other"}}
	r, w := v.request(), httptest.NewRecorder()
	r.URL.RawQuery = url.Values{"code": {"good"}, "state": {p.asked.Get("state")}}.Encode()
	if _, err := d.FinishOpenID(w, r); err != nil {
		t.Fatal(err)
	}
	v.keep(w)
	if got := d.Authenticate(v.request()).Permissions; !reflect.DeepEqual(got, api.Permissions{View: []string{"shop"}}) {
		t.Errorf("a member of the group has %+v, want to be a viewer of shop only", got)
	}
	withoutTeams := New(Options{Roles: Roles{Viewer: []string{"max"}}, Keys: keys, Log: log})
	if got := withoutTeams.Authenticate(v.request()); !got.IsZero() {
		t.Errorf("on a node without teams the session has %+v, want no permissions", got)
	}
}

func TestPrivilegesStayWithinTheirTeam(t *testing.T) {
	p := Roles{Teams: []Team{
		{Applications: []string{"shop"}, Operator: []string{"ann"}, Allow: []string{api.PrivilegeNewRecipients}},
		{Applications: []string{"payroll"}, Operator: []string{"ann"}},
		{Applications: []string{"payroll"}, Viewer: []string{"ann"}, Allow: api.Privileges},
	}}.permissions(ticket{Name: "ann"})
	if want := map[string][]string{api.PrivilegeNewRecipients: {"shop"}}; !reflect.DeepEqual(p.Allowed, want) {
		t.Errorf("Allowed = %v, want %v", p.Allowed, want)
	}
}
