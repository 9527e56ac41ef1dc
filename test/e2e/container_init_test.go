package e2e

import (
	"context"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"quorumta/bench/harness"
	"quorumta/internal/testenv"
)

// A node that runs as process 1 reaps orphaned processes, and drains on SIGTERM like any other.
func TestNodeAsProcessOneReapsOrphans(t *testing.T) {
	t.Parallel()
	testenv.RequireRoot(t, "to have processes of its own")
	pgrep := testenv.RequireProgram(t, "procps", "pgrep")
	var outside *exec.Cmd
	c := startCluster(t, harness.ClusterOptions{Nodes: 1, Launch: func(_ string, cmd *exec.Cmd) error {
		cmd.Args = append([]string{"unshare", "--pid", "--fork", "--kill-child", "--mount-proc"}, cmd.Args...)
		cmd.Path, outside = "/usr/bin/unshare", cmd
		return cmd.Start()
	}})
	first := strings.TrimSpace(run(t, pgrep, "--parent", strconv.Itoa(outside.Process.Pid)))
	inside := func(script string) string {
		return run(t, "nsenter", "--target", first, "--pid", "--mount", "sh", "-c", script)
	}
	inside("sh -c 'sleep 0.1 & :'") // creates an orphan
	waitFor(t, "the orphaned process to be reaped", func(context.Context) bool {
		return !strings.Contains(inside("ps -e -o ppid=,stat="), " 1 Z")
	})
	run(t, "kill", first)
	waitFor(t, "the node to drain and exit", func(context.Context) bool {
		n, err := c.Nodes[0].CountInLog("node stopped")
		return err == nil && n == 1
	})
}

// run runs a system program that must succeed, and returns its output.
func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %q: %v: %s", name, args, err, out)
	}
	return string(out)
}
