package e2e

import (
	"context"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/internal/formatversion"
	"quorumta/internal/testenv"
)

var allReleases = flag.Bool("all-releases", false, "make the upgrade tests start from every release")

// upgradeSources returns the releases from which to upgrade one node at a time. Each takes minutes to build, so by
// default it is only the newest one.
func upgradeSources() []testenv.Release {
	if !*allReleases {
		return testenv.Releases[:1]
	}
	return slices.DeleteFunc(slices.Clone(testenv.Releases), func(r testenv.Release) bool { return r.FormatVersion < formatversion.MinPeer })
}

// buildRelease returns the binary of a commit, which it builds once for all tests. Call it before t.Parallel, so that
// the calls do not overlap and the compiler does not starve other tests.
func buildRelease(t *testing.T, commit string) string {
	t.Helper()
	old := filepath.Join(sharedDir, "quorumta-"+commit)
	if _, err := os.Stat(old); err == nil {
		return old
	}
	testenv.BuildCheckout(t, testenv.Checkout(t, commit), old)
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

// reports reports whether the node runs the given version, which supports the given format version.
func (u upgrade) reports(node, version string, level int) bool {
	for _, m := range u.Members {
		if m.Node == node {
			return m.Level == level && m.Version == version
		}
	}
	return false
}

// restartWith drains and stops a node, starts it with another binary, and waits until it is ready.
func restartWith(t *testing.T, n *harness.Node, program string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	if err := n.Stop(ctx); err != nil {
		t.Errorf("stop %s: %v", n.Name, err)
	}
	n.SetBinary(program)
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	if err := n.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}
}

// A cluster of a previous release is upgraded, downgraded and upgraded again, one node at a time, without
// rejecting or losing mail.
func TestRollingUpgradeUnderLoad(t *testing.T) {
	testenv.SkipIfShort(t, "starts nodes")
	programs := map[string]string{}
	if path := os.Getenv("COMPAT_PROGRAM"); path != "" {
		programs["COMPAT_PROGRAM"] = path
	} else {
		for _, r := range upgradeSources() {
			programs[r.Commit] = buildRelease(t, r.Commit)
		}
	}
	t.Parallel()
	for name, old := range programs {
		t.Run(name, func(t *testing.T) { upgradeUnderLoad(t, old) })
	}
}

func upgradeUnderLoad(t *testing.T, old string) {
	tr := startTrialWith(t, old, harness.TrialOptions{Nodes: 3, Edit: shortDrain})
	first := tr.Cluster.Nodes[0]
	state := func() upgrade { return upgradeStatus(t, first) }
	oldVersion := ""
	level := 0 // the previous release's format version, which may be the current one
	waitFor(t, "the old nodes to report their format version", func(context.Context) bool {
		u := state()
		level = u.Newest
		if len(u.Members) > 0 {
			oldVersion = u.Members[0].Version
		}
		return level > 0 && u.Ready == level && u.Level == level
	})
	version := strings.TrimSpace(strings.TrimPrefix(must(t, "version"), "quorumta"))
	traffic := startSteadyLoad(t, tr, load.Options{Sessions: 10, Rate: 80})
	// switchTo restarts a node with another binary, and lets it store mail with that binary.
	switchTo := func(n *harness.Node, program, version string, level int) {
		restartWith(t, n, program)
		waitFor(t, n.Name+" to report version "+version, func(context.Context) bool { return state().reports(n.Name, version, level) })
		traffic.awaitMail(t)
	}
	traffic.awaitMail(t)
	for _, n := range tr.Cluster.Nodes {
		switchTo(n, binary, version, formatversion.Newest)
	}
	for _, n := range tr.Cluster.Nodes {
		switchTo(n, old, oldVersion, level)
	}
	for i, n := range tr.Cluster.Nodes {
		switchTo(n, binary, version, formatversion.Newest)
		if i == 0 {
			var u upgrade
			decode(t, must(t, "cluster", "upgrade", "finish", "--config", first.Config, "--json"), &u)
			if u.Level > level || u.Ready != level || u.Newest != formatversion.Newest {
				t.Errorf("upgrade finish with old nodes running = %+v, want the format version unchanged", u)
			}
		}
	}
	before := state()
	must(t, "cluster", "upgrade", "finish", "--config", tr.Cluster.Nodes[2].Config)
	waitFor(t, "the new format version to be enabled", func(context.Context) bool { return state().Level == formatversion.Newest })
	waitFor(t, "the report to count the mail", func(context.Context) bool {
		counted, missing := reportedTotals(t, first)
		return len(counted) > 0 && !strings.Contains(missing, "is not counted")
	})
	if before.Level > level {
		t.Errorf("status before finishing = %+v, want the old format version", before)
	}
	traffic.verify(t)
}

// steadyLoad sends mail to all nodes of a trial until it is verified.
type steadyLoad struct {
	trial  *harness.Trial
	load   *load.Load
	stop   context.CancelFunc
	report chan load.Report // receives the result of load.Run
}

func startSteadyLoad(t *testing.T, tr *harness.Trial, o load.Options) *steadyLoad {
	t.Helper()
	l, err := tr.NewLoad(o)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	s := &steadyLoad{trial: tr, load: l, stop: stop, report: make(chan load.Report, 1)}
	go func() { s.report <- l.Run(ctx) }()
	return s
}

// awaitMail waits until the cluster has accepted some more mail.
func (s *steadyLoad) awaitMail(t *testing.T) {
	t.Helper()
	before := s.load.Report().Acknowledged
	waitFor(t, "load to flow", func(context.Context) bool { return s.load.Report().Acknowledged > before+50 })
}

// verify stops the load, and requires that every message was accepted and delivered once.
func (s *steadyLoad) verify(t *testing.T) {
	t.Helper()
	s.stop()
	report := <-s.report
	if report.Transient+report.Permanent+report.Unknown > 0 {
		t.Errorf("%d deferred, %d rejected, %d unknown, want none: %v", report.Transient, report.Permanent, report.Unknown, report.Rejections)
	}
	if v := awaitVerdict(t, s.trial); !v.OK() || v.Duplicates > 0 {
		t.Errorf("verdict after the upgrade = %+v, want no loss or duplicates", v)
	}
}
