package auth

import (
	"context"
	"log/slog"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"slices"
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
	d := New(Options{
		Roles: teamRoles(), Keys: keys, Log: log, OpenID: &OpenID{Issuer: p.URL, ClientID: "view", URL: "https://mail.example", Client: p.Client()},
	})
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
	d.SetUsers(Roles{Teams: []Team{{Applications: []string{"crm"}, Viewer: []string{"group:other"}}}}, nil)
	if got := d.Authenticate(v.request()).Permissions; !reflect.DeepEqual(got, api.Permissions{View: []string{"crm"}}) {
		t.Errorf("after its other group has got a team, the session has %+v, want to be a viewer of crm only", got)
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

// New roles and password files apply to the sessions that exist.
func TestUsersChangeDuringASession(t *testing.T) {
	open := func(text string) *PasswordFile {
		path := filepath.Join(t.TempDir(), "people")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		file, err := OpenPasswordFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return file
	}
	d := New(Options{Keys: NewKeys(noPeers), Log: slog.New(slog.DiscardHandler)})
	d.SetUsers(teamRoles(), open("ann:"+secret))
	v, w := &visitor{}, httptest.NewRecorder()
	if err := d.Login(w, v.request(), "ann", "secret"); err != nil {
		t.Fatal(err)
	}
	v.keep(w)
	crm := Roles{Teams: []Team{{Applications: []string{"crm"}, Viewer: []string{"ann"}}}}
	for i, c := range []struct {
		roles     Roles
		passwords *PasswordFile
		want      api.Permissions
	}{
		{crm, open("ann:" + secret), api.Permissions{View: []string{"crm"}}},
		{Roles{}, open("ann:" + secret), api.Permissions{}},
		{crm, open("ann:" + other), api.Permissions{}},
		{crm, nil, api.Permissions{}},
	} {
		d.SetUsers(c.roles, c.passwords)
		if got := d.Authenticate(v.request()).Permissions; !reflect.DeepEqual(got, c.want) {
			t.Errorf("change %d: the session has %+v, want %+v", i, got, c.want)
		}
	}
}

// A session keeps every group with a role, and as many others as fit into a cookie.
func TestSessionGroupsAreLimited(t *testing.T) {
	groups := append(slices.Repeat([]string{"department"}, 1000), "finance")
	kept := teamRoles().sessionGroups(groups)
	if len(kept) < 2 || len(kept) > 100 || kept[len(kept)-1] != "finance" {
		t.Errorf("the session has %d groups, want up to 100 that end with finance: %q", len(kept), kept)
	}
}
