package e2e

import (
	"bufio"
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"quorumta/bench/harness"
)

// If a node is started twice, the first process keeps running and the second explains the conflict.
func TestSecondProcessReportsDataDirectoryInUse(t *testing.T) {
	t.Parallel()
	n := startCluster(t, harness.ClusterOptions{Nodes: 1}).Nodes[0]
	output, err := exec.Command(binary, "serve", "--config", n.Config).CombinedOutput()
	want := fmt.Sprintf("is in use: another quorumta process is running on it (process %d: %s serve ", n.PID(), binary)
	if err == nil || !strings.Contains(string(output), want) {
		t.Errorf("second serve = %v: %s, want %q", err, output, want)
	}
	if err := n.WaitReady(t.Context()); err != nil {
		t.Error(err)
	}
}

// A node that starts while its previous process is still exiting waits for it.
func TestNodeWaitsForPreviousProcessToExit(t *testing.T) {
	t.Parallel()
	n := startCluster(t, harness.ClusterOptions{Nodes: 1}).Nodes[0]
	next := exec.Command(binary, "serve", "--config", n.Config)
	log, err := next.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := next.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = next.Process.Kill() }() // it has normally exited by then
	lines := bufio.NewScanner(log)
	until := func(text string) {
		t.Helper()
		for lines.Scan() {
			if strings.Contains(lines.Text(), text) {
				return
			}
		}
		t.Fatalf("the process exited before it logged %q", text)
	}
	until("the data directory is in use")
	if err := n.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	until("node started")
	if err := next.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	for lines.Scan() { // drain the pipe so that the process does not block
	}
	if err := next.Wait(); err != nil {
		t.Error(err)
	}
}
