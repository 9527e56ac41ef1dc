package clustercmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
)

func TestNagiosCheck(t *testing.T) {
	led := []api.Shard{{ID: 1, Leader: "n1", Queued: 7}}
	for _, x := range []struct {
		status api.Status
		exit   int
		want   string
	}{
		{
			api.Status{Shards: led, Problems: []api.Alert{{Notice: true}}}, 0,
			"OK - no alerts, 0 of 0 nodes up | critical=0 warnings=0 nodes_up=0;;;0;0 queued=7\n",
		},
		{api.Status{Shards: led, Alerts: []api.Alert{{Summary: "From an older node"}}}, 1, "WARNING - From an older node |"},
		{api.Status{Shards: led, Problems: []api.Alert{{Critical: true, Summary: "a|b", Reply: "451 c|d=1"}}}, 2, "CRITICAL - a/b | critical=1"},
		{api.Status{Shards: []api.Shard{{ID: 1}}}, 2, "CRITICAL - no quorum"},
		{api.Status{Shards: led, ProblemsUnknown: true}, 3, "UNKNOWN"},
	} {
		var out strings.Builder
		exit := cli.ExitStatus(printNagiosStatus(&out, &x.status))
		if got := out.String(); exit != x.exit || !strings.HasPrefix(got, "QUORUMTA "+x.want) || strings.Count(got, "|") > 1 {
			t.Errorf("exit status %d and output %q, want %d and %q", exit, got, x.exit, x.want)
		}
	}
	var out strings.Builder
	unreachable := statusCmd{Config: t.TempDir()}
	if exit := cli.ExitStatus(unreachable.runNagiosCheck(t.Context(), &out)); exit != 3 {
		t.Errorf("without a node: exit status %d and output %q, want 3", exit, out.String())
	}
	stopped := statusCmd{Config: filepath.Join(t.TempDir(), "quorumta.yaml")}
	if err := os.WriteFile(stopped.Config, []byte("node: n1\ndata: data\nadmin: {socket: admin.sock}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if exit := cli.ExitStatus(stopped.runNagiosCheck(t.Context(), &out)); exit != 2 {
		t.Errorf("with a stopped node: exit status %d and output %q, want 2", exit, out.String())
	}
}
