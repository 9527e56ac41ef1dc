package node

import "testing"

// Mail that waits for an unreachable host counts against a trial only if the trial chose that host.
func TestChangedNextHop(t *testing.T) {
	t.Parallel()
	f := newPreviewFixture(t)
	id := f.history.add(t, "ann@corp.example", []string{"bob@dest.example"}, "").ID
	router := func(settings string) string { return "routers: [{name: first, " + settings + "}]" }
	for _, x := range []struct {
		name, lastGood, trial string
		changed               bool
	}{
		{"another host", "", router("hosts: [smrat.example]"), true},
		{"another port", "", router(`hosts: ["smart.example:26"]`), true},
		{"another transport", "", router("hosts: [smart.example], transport: relay"), false},
		{"an additional host", "", router("hosts: [other.example, smart.example]"), false},
		{"a renamed router", "", router("hosts: [smart.example]"), false},
		{"mail that had no route", router(`redirect: {data: '":fail: no"'}`), router("hosts: [other.example]"), false},
	} {
		if got := f.attribution(t, x.lastGood, x.trial).ChangedNextHop(t.Context(), id, "first"); got != x.changed {
			t.Errorf("%s: ChangedNextHop() = %v, want %v", x.name, got, x.changed)
		}
	}
}
