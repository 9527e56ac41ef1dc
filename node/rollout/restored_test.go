package rollout

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"quorumta/admin/api"
	"quorumta/config"
)

// snapshot copies the node's directory. The result stops the node and restores the copy, but keeps the node's data.
func (n *fakeNode) snapshot() (restore func()) {
	t := n.c.t
	dir, saved := filepath.Dir(n.file), t.TempDir()
	copyTree(t, dir, saved)
	return func() {
		n.crash()
		record := readTree(dir)[appliedFile]
		if err := os.RemoveAll(dir); err != nil {
			t.Fatal(err)
		}
		copyTree(t, saved, dir)
		if err := os.WriteFile(filepath.Join(dir, appliedFile), []byte(record), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// Configuration 0 is the original file, and 1 and 2 are pushes.
func TestRestoredDirectory(t *testing.T) {
	editTable := func(n *fakeNode) {
		if err := os.WriteFile(filepath.Join(filepath.Dir(n.file), "aliases"), []byte(filesOf(1)["aliases"]+editMark), 0o600); err != nil {
			n.c.t.Fatal(err)
		}
	}
	editSettings := func(n *fakeNode) { n.writeFile(n.ownText() + sharedText(3)) }
	for name, x := range map[string]struct {
		from, nodes, want int
		edit              func(*fakeNode)
		mode              Mode
	}{
		"one node":                     {from: 1, nodes: 1, want: 2},
		"most nodes":                   {from: 1, nodes: 2, want: 2},
		"before the first push":        {from: 0, nodes: 1, want: 2},
		"edited table":                 {from: 1, nodes: 1, edit: editTable, want: 1},
		"edited settings":              {from: 1, nodes: 1, edit: editSettings, want: 3},
		"edited before the first push": {from: 0, nodes: 1, edit: editSettings, want: 3},
		"managed by files":             {from: 1, nodes: 1, mode: ModeFiles, want: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newFakeCluster(t, 3)
				restored, other := c.nodes[:x.nodes], c.nodes[2]
				var restores []func()
				for version := range 2 {
					for _, n := range restored {
						if version == x.from {
							restores = append(restores, n.snapshot())
						}
					}
					other.mustPush(other.prepare(version+1), 0)
				}
				for _, restore := range restores {
					restore()
				}
				for _, n := range restored {
					if x.edit != nil {
						x.edit(n)
					}
					n.mode.Store(x.mode)
					n.start()
				}
				c.settle()
				c.settle()
				expectRuns(t, x.want, restored...)
				if other.IsOutdated() {
					t.Error("the restore made the push outdated")
				}
				if x.mode == ModeFiles {
					return
				}
				n := restored[0]
				if warnings := strings.Join(n.LocalStatus().Warnings(), "\n"); strings.Contains(warnings, "out of date") != (x.edit != nil) ||
					strings.Contains(warnings, "apply on") {
					t.Errorf("the status says %q, want advice to discard the directory only after an edit", warnings)
				}
				q := api.PushRequest{Text: n.prepare(4), FromNodeDirectory: true, By: "ann"}
				if state := n.directory.State(); state != nil {
					q.BaseDigests = state.Digest
				}
				done, err := n.Push(t.Context(), q)
				if err != nil {
					t.Fatal(err)
				}
				if refused := strings.Contains(strings.Join(done.Nodes[0].Output, " "), "out of date"); refused != (x.edit != nil) ||
					refused != (done.Pushed.Number == 0) {
					t.Errorf("Push() = %+v, want a refusal only after an edit", done)
				}
			})
		})
	}
}

// Configuration 0 uses a table and a directory, which the first push replaces.
func TestRestoredDirectoryWithEditedFilesIsKept(t *testing.T) {
	const lookups = "lookups: [{name: t, file: aliases}, {name: d, folder: sites}]\n"
	write := func(name, text string) func(string) error {
		return func(dir string) error { return os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600) }
	}
	for name, x := range map[string]struct {
		edit func(dir string) error
		want int
	}{
		"no edit":       {want: 1},
		"unused file":   {edit: write("notes", "x"), want: 1},
		"edited table":  {edit: write("aliases", "a b\nc d\n")},
		"the same size": {edit: write("aliases", "a c\n")},
		"added file":    {edit: write("sites/b.example", "x")},
		"removed file":  {edit: func(dir string) error { return os.Remove(filepath.Join(dir, "sites/a.example")) }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newFakeCluster(t, 3)
				n := c.nodes[0]
				dir := filepath.Dir(n.file)
				n.crash()
				n.writeFile(n.ownText() + sharedText(0) + lookups)
				if err := errors.Join(os.Mkdir(filepath.Join(dir, "sites"), 0o700),
					write("sites/a.example", "x")(dir), write("aliases", "a b\n")(dir)); err != nil {
					t.Fatal(err)
				}
				n.start()
				c.settle()
				restore := n.snapshot()
				c.nodes[2].mustPush(c.nodes[2].prepare(1), 0)
				restore()
				if x.edit != nil {
					if err := x.edit(dir); err != nil {
						t.Fatal(err)
					}
				}
				n.start()
				c.settle()
				c.settle()
				expectRuns(t, x.want, n)
			})
		})
	}
}

func TestRestoredDirectoryWithoutItsStoredFilesIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, 3)
		n, other := c.nodes[0], c.nodes[2]
		other.mustPush(other.prepare(1), 0)
		restore := n.snapshot()
		other.mustPush(other.prepare(2), 0)
		restore()
		stored, _ := filepath.Glob(filepath.Join(config.PushedFilesDir(n.file), n.directory.State().UnpackedSetID+"*"))
		for _, path := range stored {
			if err := os.RemoveAll(path); err != nil {
				t.Fatal(err)
			}
		}
		if err := os.WriteFile(filepath.Join(filepath.Dir(n.file), "aliases"), []byte(filesOf(1)["aliases"]+editMark), 0o600); err != nil {
			t.Fatal(err)
		}
		n.start()
		c.settle()
		c.settle()
		expectRuns(t, 1, n)
	})
}
