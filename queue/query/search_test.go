package query

import (
	"strings"
	"testing"

	"quorumta/queue/search/syntax"
)

// A node without a replica searches another node's while the shard has no leader.
func TestSearchFallsBackToAnyReplica(t *testing.T) {
	n := newNodes(t, t.Context())
	n.leader = ""
	found, err := n.b.Search(t.Context(), syntax.Query{}, "", 10)
	if err != nil || len(found.Missing) != 1 || !strings.Contains(found.Missing[0], "newest messages may be missing") {
		t.Errorf("Search() = %+v, %v, want a result that is marked as stale", found, err)
	}
}
