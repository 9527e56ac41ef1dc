package admin

import (
	"maps"
	"testing"

	"quorumta/admin/api"
)

// Resuming a destination retries its hosts immediately, even if it was only backing off and not suspended.
func TestResumeRetriesTheDestination(t *testing.T) {
	h := open(t)
	rest := &api.Time{}
	sites := &fakeSites{
		all: []api.Site{
			{Key: "mx.example", Hosts: []string{"A.mx.example", "b.mx.example"}, BackoffUntil: rest},
			{Key: "other.example", Hosts: []string{"other.example"}, BackoffUntil: rest},
		},
	}
	h.server.destinations.sites = sites
	for _, x := range []struct {
		subject, name string
		count         int
		want          []string
	}{
		{"site", "mx.example", 1, []string{"mx.example", "a.mx.example", "b.mx.example"}},
		{"site", "B.mx.example.", 1, []string{"a.mx.example", "b.mx.example"}},
		{"site", "elsewhere.example", 0, []string{"elsewhere.example"}}, // other nodes may know it
		{"domain", "mx.example", 0, nil},
	} {
		sites.retried = nil
		n, err := h.client.Change(t.Context(), api.ProcSiteSuspend, api.SuspendRequest{Subject: x.subject, Name: x.name, Resume: true, By: "ann"})
		if err != nil || n.Changed != x.count {
			t.Errorf("Suspend(resume %s %s) = %+v, %v, want %d", x.subject, x.name, n, err, x.count)
		}
		want := map[string]bool{}
		for _, name := range x.want {
			want[name] = true
		}
		if !maps.Equal(sites.retried, want) {
			t.Errorf("Suspend(resume %s %s) retried %v, want %v", x.subject, x.name, sites.retried, x.want)
		}
	}
}
