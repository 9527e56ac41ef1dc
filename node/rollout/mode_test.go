package rollout

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/admin/api"
	"quorumta/config/store"
)

// edit replaces the node's file with one for the configuration c, and reloads it.
func (n *fakeNode) edit(c int) {
	n.writeFile(nodeText(n.name) + sharedText(c))
	if err := n.reload(n.c.t.Context()); err != nil {
		n.c.t.Fatal(err)
	}
	n.c.settle()
}

// setMode changes cluster.managed_by on a running node.
func (n *fakeNode) setMode(m Mode) {
	n.mode.Store(m)
	if err := n.reload(n.c.t.Context()); err != nil {
		n.c.t.Fatal(err)
	}
	n.c.settle()
}

// rebuild restarts the node without its data and with the configuration c. A new machine has no other files.
func (n *fakeNode) rebuild(c int, newMachine bool) {
	n.crash()
	_ = os.Remove(filepath.Join(filepath.Dir(n.file), appliedFile))
	if newMachine {
		_ = os.Remove(n.file + store.PreviousSuffix)
	}
	n.writeFile(nodeText(n.name) + sharedText(c))
	n.start()
	n.c.settle()
	n.c.settle()
}

// Configuration 0 is the original file and 1 the push. The last node is rebuilt.
func TestRebuiltNodeAppliesOnlyACurrentPush(t *testing.T) {
	for name, x := range map[string]struct {
		edits      []int // of the first nodes
		file, want int
		newMachine bool
		mode       Mode
	}{
		"original file":                 {file: 0, want: 1},
		"unknown file":                  {file: 2, want: 1, newMachine: true},
		"its own edit":                  {file: 2, want: 2},
		"file of one member":            {edits: []int{2}, file: 2, want: 2, newMachine: true},
		"one member has another edit":   {edits: []int{3}, file: 0, want: 1, newMachine: true},
		"most members have other files": {edits: []int{2, 2}, file: 3, want: 3, newMachine: true},
		"all returned to the original":  {edits: []int{0, 0, 0}, file: 0, want: 0},
		"managed by pushes":             {edits: []int{2}, file: 2, want: 1, mode: ModePush},
		"managed by files":              {file: 0, want: 0, newMachine: true, mode: ModeFiles},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newFakeCluster(t, 3)
				c.nodes[0].mustPush(sharedText(1), 0)
				for i, edit := range x.edits {
					c.nodes[i].edit(edit)
				}
				n := c.nodes[2]
				n.mode.Store(x.mode)
				n.rebuild(x.file, x.newMachine)
				expectRuns(t, x.want, n)
				if x.want != 1 && len(n.loadedConfigs()) > 1 {
					t.Errorf("the node loaded %v, want only its file", n.loadedConfigs())
				}
				c.nodes[0].edit(4) // the decision does not depend on what the others do later
				n.crash()
				n.start()
				c.settle()
				expectRuns(t, x.want, n)
			})
		})
	}
}

// An outdated push is not applied by a node that missed it, and is not the fallback of a trial. Pushing it again
// makes it current.
func TestOutdatedPushStaysUnused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, 3)
		first, down := c.nodes[0], c.nodes[2]
		down.crash()
		first.mustPush(sharedText(1), 0)
		first.edit(2)
		if first.IsOutdated() || !first.DiffersFromLatest() {
			t.Error("one edited node made the push outdated")
		}
		c.nodes[1].edit(2)
		down.writeFile(nodeText(down.name) + sharedText(2))
		down.start()
		c.settle()
		expectRuns(t, 2, c.nodes...)
		if shown, err := first.Show(t.Context(), 0); err != nil || shown.Text != sharedText(2) || !first.IsOutdated() || first.DiffersFromLatest() {
			t.Errorf("Show() = %+v, %v, Outdated() = %v; want the files to be the reference", shown, err, first.IsOutdated())
		}
		first.mustPush(sharedText(3), 5)
		time.Sleep(6 * time.Second)
		expectRuns(t, 2, c.nodes...)
		for _, n := range c.nodes {
			n.edit(4)
		}
		if _, err := first.Push(t.Context(), api.PushRequest{Text: sharedText(2), By: "ann", Accept: acceptOverwrite}); err != nil {
			t.Fatal(err)
		}
		c.settle()
		down.rebuild(0, true)
		expectRuns(t, 2, c.nodes...)
	})
}

func TestSwitchingModes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, 3)
		first, last := c.nodes[0], c.nodes[2]
		first.mustPush(sharedText(1), 0)
		last.setMode(ModeFiles)
		if _, err := last.Push(t.Context(), api.PushRequest{Text: sharedText(2)}); err == nil || !strings.Contains(err.Error(), "managed_by") {
			t.Errorf("Push() on a node that is managed by files = %v, want a refusal", err)
		}
		if out := first.mustPush(sharedText(2), 0); !out.Nodes[2].Invalid {
			t.Errorf("Push() on another node = %+v, want a refusal by n3", out)
		}
		expectRuns(t, 1, c.nodes...)
		for _, n := range c.nodes {
			n.setMode(ModeFiles)
			n.edit(3)
		}
		for _, n := range c.nodes {
			n.setMode(ModePush)
		}
		expectRuns(t, 3, c.nodes...)

		first.mustPush(sharedText(4), 0)
		if last.CheckReload(ModePush, "edited") == nil || last.CheckReload(ModeFiles, "edited") != nil ||
			last.CheckReload(ModePush, last.runningDigest()) != nil {
			t.Error("CheckReload() must refuse exactly the edits of a node that stays managed by pushes")
		}
		last.crash()
		last.writeFile(nodeText(last.name) + sharedText(5))
		last.start()
		c.settle()
		expectRuns(t, 4, c.nodes...)
	})
}

// A node that switches to its files during a trial keeps them when the trial is rolled back.
func TestFileModeIgnoresRollback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, 3)
		c.nodes[0].mustPush(sharedText(1), 10)
		c.nodes[2].setMode(ModeFiles)
		time.Sleep(11 * time.Second)
		expectRuns(t, 0, c.nodes[:2]...)
		expectRuns(t, 1, c.nodes[2])
	})
}

func TestRollbackOfTrialNamesTheUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFakeCluster(t, 1).nodes[0]
		bad := n.mustPush(sharedText(1), 60).Pushed.Number
		if err := n.rollback(); err != nil {
			t.Fatal(err)
		}
		n.c.settle()
		if h := n.history(); api.RolledBackBy(h.newest.By) != "ann via n1" || !n.failedEarlierTrial(h, h.configs[1]) {
			t.Errorf("configuration %d was rolled back by %q, want the user and the node", bad, h.newest.By)
		}
	})
}
