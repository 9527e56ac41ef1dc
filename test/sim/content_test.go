package sim_test

import (
	"testing"

	"quorumta/cluster/store"
	"quorumta/queue/state/keys"
)

// The store erases deleted values only under its ContentPrefix.
func TestContentIsStoredWhereItIsErased(t *testing.T) {
	if keys.Content != store.ContentPrefix {
		t.Errorf("content is stored under %q, and erased under %q", keys.Content, store.ContentPrefix)
	}
}
