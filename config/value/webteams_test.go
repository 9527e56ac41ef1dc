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
		if web.Check(func(key, _, _ string) { got = append(got, key) }, true); !slices.Equal(got, c.want) {
			t.Errorf("team %+v with roles %+v: errors at %q, want %q", c.team, c.roles, got, c.want)
		}
	}
}
