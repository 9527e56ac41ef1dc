package filter

import (
	"context"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/policy"
)

// The real postgrey defers a new sender and accepts the retry.
func TestPostgrey(t *testing.T) {
	program := testenv.RequireProgram(t, "postgrey", "postgrey")
	testenv.RequireRoot(t, "postgrey changes its user")
	dir, err := os.MkdirTemp("", "postgrey") // other users cannot access t.TempDir
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	if err := os.Chmod(dir, 0o777); err != nil { // postgrey runs as its own user
		t.Fatal(err)
	}
	socket := filepath.Join(dir, "socket")
	ctx, cancel := context.WithCancel(t.Context())
	cmd := exec.CommandContext(ctx, program, "--unix="+socket, "--dbdir="+dir, "--delay=1", "--pidfile="+filepath.Join(dir, "pid"), "--greylist-text=Come back")
	cmd.WaitDelay = 10 * time.Second
	var output strings.Builder
	cmd.Stdout, cmd.Stderr = &output, &output
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cancel()
		_ = cmd.Wait()
		if t.Failed() {
			t.Log(output.String())
		}
	})
	c := NewPolicyClient()
	defer c.Close()
	facts := &policy.Input{
		ClientIP: netip.MustParseAddr("192.0.2.1"), ClientName: "mx.example.net", Helo: "mx.example.net",
		Sender: mail.Address{Local: "eve", Domain: "example.net"}, Rcpt: mail.Address{Local: "ann", Domain: "example.org"},
	}
	end := time.Now().Add(time.Minute)
	query := func() (policy.Verdict, string) {
		facts.Queries = policy.NewQueryCache(t.Context(), time.Minute, nil)
		for {
			action, err := c.Query(t.Context(), socket, PolicyAttributes(facts))
			if err == nil {
				do, _, err := policy.ParseVerdict(action)
				if err != nil {
					t.Fatalf("ParseVerdict(%q): %v", action, err)
				}
				return do, action
			}
			if ctx.Err() != nil || time.Now().After(end) {
				t.Fatal(err)
			}
			time.Sleep(50 * time.Millisecond) // until it is listening
		}
	}
	if do, action := query(); do != policy.Defer || !strings.Contains(action, "Come back") {
		t.Fatalf("action for a new sender = %q, want a deferral with the greylist text", action)
	}
	for do, action := query(); do != ""; do, action = query() {
		if do != policy.Defer {
			t.Fatalf("action for the retry = %q, want a deferral or no verdict", action)
		}
		time.Sleep(200 * time.Millisecond) // until its delay has passed
	}
}
