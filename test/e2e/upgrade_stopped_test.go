package e2e

import (
	"context"
	"os"
	"strings"
	"testing"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/internal/formatversion"
	"quorumta/internal/testenv"
)

// A release that is too old for a rolling upgrade is refused without harm, and is upgraded with all nodes stopped.
// TestOfferedStores covers the data of these releases without building them.
func TestUpgradeWithAllNodesStopped(t *testing.T) {
	testenv.SkipIfShort(t, "starts nodes")
	programs := map[string]string{}
	if path := os.Getenv("COMPAT_REFUSED_PROGRAM"); path != "" {
		programs["COMPAT_REFUSED_PROGRAM"] = path
	}
	for _, r := range testenv.Releases {
		if *allReleases && r.FormatVersion < formatversion.MinPeer {
			programs[r.Commit] = buildRelease(t, r.Commit)
		}
	}
	t.Parallel()
	for name, old := range programs {
		t.Run(name, func(t *testing.T) { upgradeStopped(t, old) })
	}
}

func upgradeStopped(t *testing.T, old string) {
	tr := startTrialWith(t, old, harness.TrialOptions{Nodes: 3, Edit: shortDrain, CheckNextHops: true}) // old releases lack the key that disables them
	c := tr.Cluster
	last := c.Nodes[2]
	var before upgrade
	waitFor(t, "the old nodes to report their format version", func(context.Context) bool {
		before = upgradeStatus(t, last)
		return before.Level > 0 && before.Level == before.Newest
	})
	if err := last.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	last.SetBinary(binary)
	if err := last.Start(); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the new node to refuse both old ones", func(context.Context) bool {
		out, _, _ := command(t, "cluster", "status", "--config", last.Config)
		return strings.Count(out, "is refused: its version of quorumta is too old") == 2
	})
	for _, n := range c.Nodes[:2] {
		waitFor(t, n.Name+" to accept mail", func(context.Context) bool {
			return testSubmit(n.SMTP, "me@us.example", "ok@x.example", "Subject: old\r\n\r\nx\r\n") == nil
		})
	}
	if err := c.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, n := range c.Nodes {
		n.SetBinary(binary)
	}
	if err := c.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := tr.WaitBalanced(t.Context()); err != nil {
		t.Fatal(err)
	}
	traffic := startSteadyLoad(t, tr, load.Options{Sessions: 10, Rate: 80})
	traffic.awaitMail(t)
	finishUpgrade(t, last, before.Level)
	traffic.awaitMail(t)
	traffic.verify(t)
}

// upgradeStatus returns the result of "cluster upgrade status", or the zero value if the command fails.
func upgradeStatus(t *testing.T, n *harness.Node) (u upgrade) {
	t.Helper()
	out, _, status := command(t, "cluster", "upgrade", "status", "--config", n.Config, "--json")
	if status == 0 {
		decode(t, out, &u)
	}
	return u
}

// finishUpgrade requires that the cluster still uses the given format version, and raises it to the newest.
func finishUpgrade(t *testing.T, n *harness.Node, level int) {
	t.Helper()
	var u upgrade
	waitFor(t, "all members to report the new binary", func(context.Context) bool {
		u = upgradeStatus(t, n)
		return u.Ready == formatversion.Newest
	})
	if u.Level != level {
		t.Errorf("format version before finishing = %d, want %d", u.Level, level)
	}
	eventually(t, n, "cluster", "upgrade", "finish")
	waitFor(t, "the new format version to be enabled", func(context.Context) bool { return upgradeStatus(t, n).Level == formatversion.Newest })
}
