package admin

import (
	"strings"
	"testing"

	"quorumta/admin/api"
)

// An unknown shard or node is reported as such, and not as a loss of quorum.
func TestTransferRejectsUnknownShardOrNode(t *testing.T) {
	h := open(t)
	for want, x := range map[string]struct {
		shard uint16
		node  string
	}{"shard 99 does not exist": {99, "n1"}, `"n9" is not a member`: {1, "n9"}} {
		if _, err := h.client.Change(t.Context(), api.ProcClusterTransfer, api.TransferRequest{Shard: x.shard, Node: x.node}); err == nil ||
			!strings.Contains(err.Error(), want) {
			t.Errorf("Transfer() = %v, want an error containing %s", err, want)
		}
	}
	if _, err := h.client.Change(t.Context(), api.ProcClusterTransfer, api.TransferRequest{Shard: h.node.Shards()[0], Node: "n1"}); err != nil {
		t.Errorf("Transfer(current leader) = %v, want success", err)
	}
}
