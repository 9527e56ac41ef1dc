package node

import (
	"errors"
	"strings"
	"testing"

	"quorumta/cluster/control"
	"quorumta/internal/formatversion"
)

// A witness is not admitted while a member with an older version could handle its join.
func TestAWitnessWaitsForTheUpgrade(t *testing.T) {
	t.Parallel()
	x := control.Member{Name: "w", Incarnation: "i", Address: "w:7900", MaxFormatVersion: formatversion.Certificates, Witness: true}
	if err := checkWitnessSupport(control.Map{FormatVersion: formatversion.Certificates - 1}, x); err == nil || !strings.Contains(err.Error(), "finish the upgrade") {
		t.Errorf("checkWitnessSupport() before the upgrade = %v, want an error that says to finish it", err)
	}
	if err := checkWitnessSupport(control.Map{FormatVersion: formatversion.Certificates}, x); err != nil {
		t.Errorf("checkWitnessSupport() after the upgrade = %v, want nil", err)
	}
	if err := checkWitnessSupport(control.Map{}, x); !errors.Is(err, control.ErrBootstrapping) || strings.Contains(err.Error(), "upgrade") {
		t.Errorf("checkWitnessSupport() during bootstrap = %v, want ErrFounding", err)
	}
	x.Witness = false
	if err := checkWitnessSupport(control.Map{}, x); err != nil {
		t.Errorf("checkWitnessSupport() for a full node = %v, want nil", err)
	}
}
