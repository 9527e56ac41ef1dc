package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/sink"
	"quorumta/sendmail/submit"
)

// A hundred sendmail calls succeed while all nodes are down, and others are killed midway. Each successful
// call's message arrives once, even if the node is killed while it reads the spool.
func TestSendmailWhileNoNodeRuns(t *testing.T) {
	t.Parallel()
	dir, err := os.MkdirTemp("", "down") // socket paths must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	subdir, client := submit.DropDir(filepath.Join(dir, "waits")), filepath.Join(dir, "client.yaml")
	if err := os.Mkdir(string(subdir), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(client, []byte("nodes: [smtp]\ndrop: waits\ndomain: web1.example\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(dir, "sendmail")
	if err := os.Symlink(binary, program); err != nil {
		t.Fatal(err)
	}
	limits := regexp.MustCompile(`(?m)^limits:`)
	tr := startTrial(t, harness.TrialOptions{Nodes: 1, Sink: sink.Mode{Action: sink.Defer, Stage: sink.AtRcpt}, Edit: func(node string, config []byte) []byte {
		text := limits.ReplaceAllString(string(quickRetry(node, config)),
			"  - {name: local, address: "+dir+"/smtp, submission: {drop: "+string(subdir)+"}}\nlimits:")
		return []byte(replaceOnce(t, text, "client.ip in nets.loopback", `client.login != ""`))
	}})
	tr.Cluster.Kill()

	const calls, killed = 100, 20
	accepted := make([]bool, calls+killed)
	var all sync.WaitGroup
	slots := make(chan struct{}, 4)
	for n := range accepted {
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if n >= calls { // kill the process at varying points
				ctx, cancel = context.WithTimeout(ctx, time.Duration(n-calls)*10*time.Millisecond)
				defer cancel()
			}
			cmd := exec.CommandContext(ctx, program, "-t", "-i")
			cmd.Env = append(os.Environ(), "QUORUMTA_CLIENT="+client)
			cmd.Stdin = strings.NewReader(fmt.Sprintf("To: b%d@them.example\nX-Bench-ID: call-%d\n\nx\n", n, n))
			out, err := cmd.CombinedOutput()
			accepted[n] = err == nil
			if n < calls && err != nil {
				t.Errorf("sendmail call %d = %v, want success: %s", n, err, out)
			}
		})
	}
	all.Wait()

	waiting := func(limit int) func(context.Context) bool {
		return func(context.Context) bool {
			names, err := subdir.Names()
			return err == nil && len(names) <= limit
		}
	}
	for _, left := range []int{calls * 2 / 3, 0} {
		if err := tr.Cluster.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		waitFor(t, "the node to accept the spooled mail", waiting(left))
		if left > 0 {
			tr.Cluster.Kill()
		}
	}
	if err := tr.Sink.SetMode(sink.Mode{}); err != nil {
		t.Fatal(err)
	}
	if err := tr.WaitEmpty(t.Context()); err != nil {
		t.Fatal(err)
	}
	copies := map[string]int{}
	if err := tr.Sink.Each(func(s sink.Arrival) error {
		copies[s.ID] += s.Copies
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	for n, yes := range accepted {
		if got := copies[fmt.Sprintf("call-%d", n)]; yes && got != 1 || got > 1 {
			t.Errorf("the message of call %d (succeeded: %t) arrived %d times, want once after success and never twice", n, yes, got)
		}
	}
}
