package demo

import (
	"strings"
	"testing"

	"quorumta/bench/harness"
)

func TestButtonsOfferToStartAStoppedNode(t *testing.T) {
	s := &webDemo{Trial: &harness.Trial{Cluster: &harness.Cluster{Nodes: []*harness.Node{{Name: "n1"}}}}}
	if got := string(s.renderButtons()); !strings.Contains(got, ">Start n1</button>") {
		t.Errorf("renderButtons() = %s, want a button that starts n1", got)
	}
}
