package clustercmd

import (
	"slices"
	"strings"
	"testing"

	"quorumta/admin/api"
)

// The version that a rollback has replaced may discard mail, so no note may advise returning to it.
func TestFailingHopAfterRollbackAdvisesNoFurtherRollback(t *testing.T) {
	after := &api.Status{Configurations: []api.StoredConfiguration{{Number: 29}, {Number: 30}, {Number: 31}}}
	after.Nodes = slices.Grow(after.Nodes, 1)[:1]
	after.Nodes[0].Configuration = &api.Configuration{FailingHops: map[string]string{"smtp.isp.example:587": "535 wrong password"}}
	for name, c := range map[string]struct {
		request         api.PushRequest
		advisesRollback bool
	}{
		"apply":    {api.PushRequest{Text: "routers: []"}, true},
		"rollback": {api.PushRequest{Number: 29}, false},
	} {
		notes := strings.Join(describeFailingHops(nil, after, c.request), "\n")
		if !strings.Contains(notes, "Mail may be waiting") || strings.Contains(notes, "config rollback") != c.advisesRollback {
			t.Errorf("%s: the notes are:\n%s", name, notes)
		}
	}
}
