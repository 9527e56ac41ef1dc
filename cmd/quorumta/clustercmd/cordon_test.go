package clustercmd

import (
	"strings"
	"testing"

	"quorumta/admin/api"
)

func TestCordonWarnsIfAnotherNodeCannotDeliver(t *testing.T) {
	alerts := []api.Alert{{Name: "QuorumtaNodeCannotDeliver", Node: "n1"}, {Name: "QuorumtaDeadLetters", Node: "n3"}}
	for node, want := range map[string]int{"n1": 0, "n2": 1} {
		var out strings.Builder
		(&cordonCmd{Node: node}).warnOfFaultyNodes(&out, alerts)
		if strings.Count(out.String(), "warning:") != want {
			t.Errorf("cordoning %s prints %q, want %d warnings", node, out.String(), want)
		}
	}
}
