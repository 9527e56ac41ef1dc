package admin

import (
	"maps"
	"strings"
	"testing"

	"quorumta/admin/api"
)

// Resuming a destination retries its hosts immediately, even if it was only backing off and not suspended.
func TestResumeRetriesTheDestination(t *testing.T) {
	h := open(t)
	var tried map[string]bool
	rest := &api.Time{}
	h.server.SetSites(Sites{
		Key: func(subject, name string) (string, bool) {
			return "suspend/" + subject + "/" + strings.ToLower(strings.TrimSuffix(name, ".")), true
		},
		Parse: func(key string) (string, string, bool) { return strings.Cut(strings.TrimPrefix(key, "suspend/"), "/") },
		All: func() []api.Site {
			return []api.Site{{Key: "mx.example", Hosts: []string{"A.mx.example", "b.mx.example"}, BackoffUntil: rest}, {Key: "other.example", Hosts: []string{"other.example"}, BackoffUntil: rest}}
		},
		SuspensionPrefix: "suspend/", ThrottlePrefix: "learnt/",
		Retry: func(hosts map[string]bool) { tried = hosts },
	})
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
		tried = nil
		n, err := h.client.Suspend(t.Context(), api.SuspendRequest{Subject: x.subject, Name: x.name, Resume: true, By: "ann"})
		if err != nil || n.Changed != x.count {
			t.Errorf("Suspend(resume %s %s) = %+v, %v, want %d", x.subject, x.name, n, err, x.count)
		}
		want := map[string]bool{}
		for _, name := range x.want {
			want[name] = true
		}
		if !maps.Equal(tried, want) {
			t.Errorf("Suspend(resume %s %s) retried %v, want %v", x.subject, x.name, tried, x.want)
		}
	}
}
