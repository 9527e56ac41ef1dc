package node

import (
	"errors"
	"strings"
	"testing"

	"quorumta/cluster/control"
)

// A witness is not let in while a member of an older program may decide about it.
func TestAWitnessWaitsForTheUpgrade(t *testing.T) {
	t.Parallel()
	x := control.Member{Name: "w", Incarnation: "i", Address: "w:7900", Level: control.CertifiedLevel, Witness: true}
	if err := checkWitnessSupport(control.Map{Level: control.CertifiedLevel - 1}, x); err == nil || !strings.Contains(err.Error(), "finish the upgrade") {
		t.Error(err)
	}
	if err := checkWitnessSupport(control.Map{Level: control.CertifiedLevel}, x); err != nil {
		t.Error(err)
	}
	if err := checkWitnessSupport(control.Map{}, x); !errors.Is(err, control.ErrFounding) || strings.Contains(err.Error(), "upgrade") {
		t.Errorf("while the cluster is being founded: %v", err)
	}
	x.Witness = false
	if err := checkWitnessSupport(control.Map{}, x); err != nil {
		t.Error(err)
	}
}
