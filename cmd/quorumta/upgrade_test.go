package main_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorumta/bench/load"
	"quorumta/bench/trial"
	"quorumta/internal/test/testenv"
	"quorumta/queue/event"
)

// previousRelease is the commit from which TestRollingUpgradeUnderLoad upgrades. It has an older format
// version, so that the test also covers finishing an upgrade.
const previousRelease = "20a3c18ed7a2494ef9ea8edc143601a1d8361162"

// previousBinary returns the binary that COMPAT_PROGRAM names, or else builds previousRelease.
func previousBinary(t *testing.T) string {
	t.Helper()
	testenv.SkipIfShort(t, "starts nodes")
	if path := os.Getenv("COMPAT_PROGRAM"); path != "" {
		return path
	}
	run := func(dir, name string, args ...string) error {
		cmd := exec.CommandContext(t.Context(), name, args...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s %s: %w\n%s", name, args[0], err, out)
		}
		return nil
	}
	if err := run("../..", "git", "cat-file", "-e", previousRelease); err != nil {
		t.Skipf("needs commit %.8s from the Git history; run git fetch --unshallow, or set COMPAT_PROGRAM to an older binary: %v", previousRelease, err)
	}
	dir := t.TempDir()
	archive, old := filepath.Join(dir, "source.tar"), filepath.Join(dir, "quorumta")
	err := run("../..", "git", "archive", "-o", archive, previousRelease)
	if err == nil {
		err = run(dir, "tar", "-xf", archive)
	}
	if err == nil {
		err = run(dir, "go", "build", testenv.TagsFlag(), "-buildvcs=false", "-pgo=off", "-o", old, "./cmd/quorumta")
	}
	if err != nil {
		t.Fatal(err)
	}
	return old
}

// upgrade is the output of "cluster upgrade status --json".
type upgrade struct {
	Level, Ready, Newest int
	Members              []struct {
		Node, Version string
		Level         int
	}
}

// A cluster of the previous release is upgraded one node at a time, without rejecting or losing mail.
func TestRollingUpgradeUnderLoad(t *testing.T) {
	old := previousBinary(t) // before t.Parallel, so that the compiler does not starve other tests
	t.Parallel()
	program := filepath.Join(t.TempDir(), "quorumta")
	if err := os.Symlink(old, program); err != nil {
		t.Fatal(err)
	}
	tr := startTrialWith(t, program, trial.Options{Nodes: 3, Edit: shortDrain})
	first := tr.Cluster.Nodes[0]
	state := func() (u upgrade) {
		out, _, status := command(t, "cluster", "upgrade", "status", "--config", first.Config, "--json")
		if status == 0 {
			decode(t, out, &u)
		}
		return u
	}
	level := 0 // the previous release's format version, which may be the current one
	waitFor(t, "the old nodes to report their format version", func(context.Context) bool {
		u := state()
		level = u.Newest
		return level > 0 && u.Ready == level && u.Level == level
	})
	version := strings.TrimSpace(strings.TrimPrefix(must(t, "version"), "quorumta"))
	l, err := tr.NewLoad(load.Options{Sessions: 10, Duration: 50 * time.Second, Rate: 80})
	if err != nil {
		t.Fatal(err)
	}
	ctx, enough := context.WithCancel(t.Context())
	defer enough()
	loaded := make(chan load.Report, 1)
	go func() { loaded <- l.Run(ctx) }()
	waitFor(t, "load to flow", func(context.Context) bool { return l.Report().Acknowledged > 50 })
	if err := os.Remove(program); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(binary, program); err != nil {
		t.Fatal(err)
	}
	for i, n := range tr.Cluster.Nodes {
		bounded, cancel := context.WithTimeout(t.Context(), waitTimeout)
		if err := n.Stop(bounded); err != nil {
			t.Errorf("stop %s: %v", n.Name, err)
		}
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
		if err := n.WaitReady(bounded); err != nil {
			t.Fatal(err)
		}
		cancel()
		waitFor(t, "the node to report the new version", func(context.Context) bool {
			for _, m := range state().Members {
				if m.Node == n.Name {
					return m.Level == event.Newest && m.Version == version
				}
			}
			return false
		})
		if i == 0 {
			var u upgrade
			decode(t, must(t, "cluster", "upgrade", "finish", "--config", first.Config, "--json"), &u)
			if u.Level > level || u.Ready != level || u.Newest != event.Newest {
				t.Errorf("upgrade finish with old nodes running = %+v, want the format version unchanged", u)
			}
		}
	}
	before := state()
	must(t, "cluster", "upgrade", "finish", "--config", tr.Cluster.Nodes[2].Config)
	waitFor(t, "the new format version to be enabled", func(context.Context) bool { return state().Level == event.Newest })
	enough()
	report := <-loaded
	if before.Level > level || report.Transient+report.Permanent+report.Unknown > 0 {
		t.Errorf("status before finishing = %+v, want the old format version; %d deferred, %d rejected, %d unknown, want none: %v", before, report.Transient, report.Permanent, report.Unknown, report.Refusals)
	}
	if v := awaitVerdict(t, tr); !v.OK() || v.SecondCopies > 0 {
		t.Errorf("verdict after the upgrade = %+v, want no loss or duplicates", v)
	}
}
