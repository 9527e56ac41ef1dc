package e2e

import (
	"context"
	"crypto/sha256"
	"errors"
	"io/fs"
	"maps"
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

// A release that is too old for a rolling upgrade is refused without harm, and is upgraded with all nodes stopped.
// TestOfferedStores covers the data of these releases without building them.
func TestUpgradeWithAllNodesStopped(t *testing.T) {
	testenv.SkipIfShort(t, "starts nodes")
	programs := map[string]string{}
	if path := os.Getenv("COMPAT_REFUSED_PROGRAM"); path != "" {
		programs["COMPAT_REFUSED_PROGRAM"] = path
	} else {
		for _, r := range testenv.Releases {
			if r == lenientRelease || (*allReleases && r.FormatVersion < formatversion.MinPeer) { // another test builds the first anyway
				programs[r.Commit] = buildRelease(t, r.Commit)
			}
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
	waitFor(t, "the old nodes to report their format version", func(context.Context) bool {
		u := upgradeStatus(t, last)
		return u.Level > 0 && u.Level == u.Newest
	})
	upgradeTooEarly(t, last, old)
	if err := tr.WaitBalanced(t.Context()); err != nil {
		t.Fatal(err)
	}

	// The state is flushed lazily, so killed nodes have the latest mail only in their logs.
	traffic := startSteadyLoad(t, tr, load.Options{Sessions: 10, Rate: 80})
	traffic.awaitMail(t)
	c.Kill()
	traffic.stop()
	<-traffic.report
	expectMentions(t, last, "check", 0, "only a backup leads back", 1)
	c.SetBinary(binary)
	if err := c.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	finishUpgrade(t, last)
	submitTo(t, last, "me@us.example", "Subject: new\r\n\r\nx", "ok@x.example")
	if v := awaitVerdict(t, tr); !v.OK() {
		t.Errorf("verdict after the upgrade = %+v, want no loss", v)
	}
}

// upgradeTooEarly starts one node of an old cluster with the current binary, and then with its old one again.
func upgradeTooEarly(t *testing.T, n *harness.Node, old string) {
	t.Helper()
	const choices = "run quorumta cluster upgrade finish first, or take a backup, stop all nodes"
	expectMentions(t, n, "check", 1, choices, 1)
	if err := n.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	before := hashFiles(t, n)
	expectMentions(t, n, "check", 1, choices, 1) // its peers are still running
	n.SetBinary(binary)
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	awaitWaitReason(t, n, "an older version runs on n1, n2")
	expectMentions(t, n, "cluster wait --local", 1, choices, 1)
	if err := n.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	if after := hashFiles(t, n); !maps.Equal(before, after) {
		maps.DeleteFunc(after, func(path string, sum [sha256.Size]byte) bool { return before[path] == sum })
		t.Errorf("the node has changed its disk; new or changed: %q", slices.Sorted(maps.Keys(after)))
	}
	n.SetBinary(old)
	if err := errors.Join(n.Start(), n.WaitReady(t.Context())); err != nil {
		t.Fatal(err)
	}
}

// hashFiles returns a digest of each of a node's configuration and data files.
func hashFiles(t *testing.T, n *harness.Node) map[string][sha256.Size]byte {
	t.Helper()
	sums := map[string][sha256.Size]byte{}
	err := filepath.WalkDir(filepath.Dir(n.Config), func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() || path == n.LogFile {
			return err
		}
		content, err := os.ReadFile(path)
		sums[path] = sha256.Sum256(content)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return sums
}

// awaitWaitReason waits until the log and both status commands of a node that has not raised its format contain the text.
func awaitWaitReason(t *testing.T, n *harness.Node, text string) {
	t.Helper()
	waitFor(t, n.Name+" to report "+text, func(context.Context) bool {
		_, errs, status := command(t, "cluster", "status", "--config", n.Config)
		out, _, _ := command(t, "cluster", "upgrade", "status", "--config", n.Config)
		logged, _ := n.CountInLog(text)
		return status != 0 && strings.Contains(errs, text) && strings.Contains(out, text) && logged > 0
	})
}

// A stopped cluster names a member that has not been upgraded, proceeds without it on request, and lets it return.
func TestUpgradeWithoutAMember(t *testing.T) {
	testenv.SkipIfShort(t, "starts nodes")
	t.Parallel()
	hop, c := installStores(t, releases[0], binary)
	first, absent := c.Nodes[0], c.Nodes[2]
	if err := errors.Join(first.Start(), c.Nodes[1].Start()); err != nil {
		t.Fatal(err)
	}
	awaitWaitReason(t, first, "waiting for n3 ")
	expectMentions(t, first, "cluster upgrade finish", 1, "--without n3", 1)
	expectMentions(t, first, "cluster upgrade finish --without n3", 0, "now uses format version 14", 1)
	if err := errors.Join(first.WaitReady(t.Context()), absent.Start(), absent.WaitReady(t.Context())); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the audit record", func(context.Context) bool {
		out, _, _ := command(t, "audit", "--config", first.Config)
		return strings.Contains(out, "without n3")
	})
	expectMentions(t, first, "cluster upgrade finish --without n3", 0, "already uses format version 14", 1)
	hop.deliverOutstanding(t, c)
	eventually(t, absent, "cluster", "digest", "--deep")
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

// finishUpgrade requires that the cluster still uses the released format version, and raises it to the newest.
func finishUpgrade(t *testing.T, n *harness.Node) {
	t.Helper()
	var u upgrade
	waitFor(t, "all members to report the new binary", func(context.Context) bool {
		u = upgradeStatus(t, n)
		return u.Ready == formatversion.Newest
	})
	if u.Level != formatversion.Released {
		t.Errorf("format version before finishing = %d, want %d", u.Level, formatversion.Released)
	}
	eventually(t, n, "cluster", "upgrade", "finish")
	waitFor(t, "the new format version to be enabled", func(context.Context) bool { return upgradeStatus(t, n).Level == formatversion.Newest })
}
