package clustercmd

import (
	"io"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
)

func TestConfigListWarnsWithoutQuorum(t *testing.T) {
	for leader, warns := range map[string]bool{"n1": false, "": true} {
		var warnings strings.Builder
		err := printConfigurations(cli.Streams{Out: io.Discard, Err: &warnings}, &api.Status{Control: api.Shard{Leader: leader}})
		if err != nil || strings.Contains(warnings.String(), "quorum") != warns {
			t.Errorf("with leader %q: warnings = %q, error = %v", leader, &warnings, err)
		}
	}
}

func TestReplacedPushDoesNotPromiseToBeApplied(t *testing.T) {
	var out strings.Builder
	done := &api.PushResponse{
		Pushed: api.StoredConfiguration{Number: 7}, ReplacedBy: &api.StoredConfiguration{Number: 9, By: "bob"},
		Nodes: []api.NodePushResult{{Name: "n1"}, {Name: "n2", Active: true}, {Name: "n3", Down: true}},
	}
	const want = "configuration 7 was stored, but configuration 9 (bob) has already replaced it; review it with quorumta cluster config show\n"
	if err := printPushResult(cli.Streams{Out: &out, Err: &out}, done, api.PushRequest{}); err != nil || out.String() != want {
		t.Errorf("output = %q, error = %v; want %q", &out, err, want)
	}
}
