package alert

import (
	"testing"
	"time"

	"quorumta/admin/api"
)

func TestRestartedNodeIsNotSaidToRefuseClients(t *testing.T) {
	r := &evaluation{observations: &observations{}, now: time.Now()}
	stored := api.Alert{ID: memoryLow + "/n1", Name: memoryLow, Node: "n1", Impact: "Node n1 is refusing new clients", Unconfirmed: true}
	kept := (&retainer{node: "n1"}).retain(r, []api.Alert{stored}, nil)
	if len(kept) != 1 || kept[0].Impact != "" {
		t.Errorf("retained %+v, want the alert without an impact", kept)
	}
}
