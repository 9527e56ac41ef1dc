package value

import (
	"slices"
	"testing"
)

func TestWebTeamsAreChecked(t *testing.T) {
	ann := []string{"ann"}
	for _, c := range []struct {
		team  WebTeam
		roles WebRoles
		want  []string
	}{
		{team: WebTeam{Applications: []string{"Shop", "login:bob"}, Viewer: ann}},
		{team: WebTeam{Viewer: ann}, want: []string{"teams[0]"}},
		{team: WebTeam{Applications: []string{"shop"}}, want: []string{"teams[0]"}},
		{team: WebTeam{Applications: []string{"", "*"}, Operator: ann}, want: []string{"teams[0].applications[0]", "teams[0].applications[1]"}},
		{team: WebTeam{Applications: []string{"shop"}, Viewer: ann}, roles: WebRoles{Viewer: []string{"*"}}, want: []string{"roles"}},
	} {
		var got []string
		web := Web{Listen: ":8443", Passwords: "people", Roles: c.roles, Teams: []WebTeam{c.team}}
		if web.Check(func(key, _, _ string) { got = append(got, key) }, true, nil); !slices.Equal(got, c.want) {
			t.Errorf("team %+v with roles %+v: errors at %q, want %q", c.team, c.roles, got, c.want)
		}
	}
}

// The team of an application is enough for a login method, and conflicts with "*" as one in web.teams does.
func TestApplicationTeamsAreChecked(t *testing.T) {
	everyone := WebRoles{Viewer: []string{"*"}}
	for _, c := range []struct {
		application Application
		roles       WebRoles
		valid       bool
	}{
		{application: Application{Name: "shop", Operator: []string{"ann"}}, valid: true},
		{application: Application{Name: "shop", Viewer: []string{"*"}}, valid: true},
		{application: Application{Name: "shop"}},
		{application: Application{Name: "shop"}, roles: everyone, valid: true},
		{application: Application{Name: "shop", Viewer: []string{"ann"}}, roles: everyone},
	} {
		valid := true
		web := Web{Listen: ":8443", Passwords: "people", Roles: c.roles}
		web.Check(func(_, _, _ string) { valid = false }, true, []Application{c.application})
		if valid != c.valid {
			t.Errorf("application %+v with roles %+v is valid: %t, want %t", c.application, c.roles, valid, c.valid)
		}
	}
}
