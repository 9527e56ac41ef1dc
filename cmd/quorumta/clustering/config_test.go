package clustering

import (
	"io"
	"strings"
	"testing"

	"quorumta/cmd/quorumta/console"
	"quorumta/internal/admin/api"
)

func TestConfigListWarnsWithoutQuorum(t *testing.T) {
	for leader, warns := range map[string]bool{"n1": false, "": true} {
		var warnings strings.Builder
		err := printConfigurations(console.Streams{Out: io.Discard, Err: &warnings}, &api.Status{Control: api.Shard{Leader: leader}})
		if err != nil || strings.Contains(warnings.String(), "quorum") != warns {
			t.Errorf("with leader %q: warnings = %q, error = %v", leader, &warnings, err)
		}
	}
}
