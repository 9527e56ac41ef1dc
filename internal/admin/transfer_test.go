package admin

import (
	"strings"
	"testing"
)

// TestTransferRejectsUnknownShardOrNode: a shard or a node that there is not is no cluster
// without a majority.
func TestTransferRejectsUnknownShardOrNode(t *testing.T) {
	h := open(t)
	for want, x := range map[string]struct {
		shard uint16
		node  string
	}{"shard 99 does not exist": {99, "n1"}, `"n9" is not a member`: {1, "n9"}} {
		if err := h.client.Transfer(t.Context(), x.shard, x.node); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v; want %s", err, want)
		}
	}
	if err := h.client.Transfer(t.Context(), h.node.Shards()[0], "n1"); err != nil {
		t.Errorf("to who leads it: %v", err)
	}
}
