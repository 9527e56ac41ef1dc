package rollout

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/config/store"
)

// editMark starts the text that an edit appends to a file.
const editMark = "#edit"

// edit is a unique text that was appended to a file of one node.
type edit struct {
	node       *fakeNode
	file, text string
}

// administer sometimes edits a node's files, or lets a second administrator export or push.
func (s *scenario) administer() {
	n := s.nodes[s.random.IntN(len(s.nodes))]
	if !n.isUp() || !s.hasQuorum() || s.model.stored == 0 {
		return
	}
	switch k := s.random.IntN(10); {
	case k < 3 && filesOf(s.model.current()) != nil:
		s.edit(n, slices.Sorted(maps.Keys(filesOf(s.model.current())))[k], "")
	case k == 3 && s.other(n).isUp():
		s.edit(n, filepath.Base(n.file), "submit_wait: 9s ")
		s.pushNew(s.other(n), false)
	case k < 6 && s.export == "":
		s.export = n.runningDigest()
	case k < 6:
		s.pushExport(n)
	}
	s.check()
}

// edit appends a line that starts with prefix to a file of n.
func (s *scenario) edit(n *fakeNode, file, prefix string) {
	if n.isDamaged(file) {
		return
	}
	e := edit{n, file, fmt.Sprintln(prefix+editMark, len(s.steps))}
	s.steps = append(s.steps, "edit "+file+" on "+n.name)
	s.edits = append(s.edits, e)
	name := filepath.Join(filepath.Dir(n.file), file)
	text, err := os.ReadFile(name)
	s.expect(errors.Join(err, os.WriteFile(name, append(text, e.text...), 0o600)), true)
}

// pushExport pushes a change of the exported configuration, which must succeed only if that is still the current one.
func (s *scenario) pushExport(n *fakeNode) {
	s.pushes++
	s.steps = append(s.steps, fmt.Sprint("push the export as ", s.pushes))
	current := s.export == n.runningDigest()
	done, err := n.Push(s.t.Context(), api.PushRequest{Text: n.prepare(s.pushes), By: "ben", BaseDigests: s.export})
	s.expect(err, true)
	if stored := done.Pushed.Number != 0; stored != current {
		s.t.Fatalf("stored = %v, want %v: %+v after %q", stored, current, done, s.steps)
	}
	if current {
		s.model.push(s.pushes, false)
		s.confirmed[s.pushes] = true
	}
	s.export = ""
	s.settle()
}

// checkEdits checks that n's directory has the current files, and that each edit is in place or saved, and reported.
func (s *scenario) checkEdits(n *fakeNode) {
	files := readTree(filepath.Dir(n.file))
	status := n.LocalStatus()
	for name, want := range filesOf(s.model.current()) {
		if n.isDamaged(name) {
			continue
		}
		got, _, edited := strings.Cut(files[name], editMark)
		if got != want || edited != slices.Contains(status.Unapplied, name) {
			s.t.Fatalf("%s has %q in %s, want %q; it reports %+v after %q", n.name, files[name], name, want, status, s.steps)
		}
	}
	saved := fmt.Sprint(readTree(filepath.Join(filepath.Dir(n.file), store.SavedEditsDir)))
	for _, e := range s.edits {
		isSaved := strings.Contains(saved, e.text) && len(status.SavedEdits) > 0
		if e.node == n && !isSaved && !strings.Contains(files[e.file], e.text) {
			s.t.Fatalf("%s has lost %q of %s after %q", n.name, e.text, e.file, s.steps)
		}
	}
}

// Before format version 12, a node left its directory alone. It saves and replaces the stale files.
func TestUpgradeReplacesStaleFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, 1)
		n := c.nodes[0]
		dir := filepath.Dir(n.file)
		_, err := n.Push(t.Context(), api.PushRequest{Text: n.prepare(1), By: "ann"})
		if err := errors.Join(err, os.Remove(config.DirectoryStatePath(n.file)),
			os.WriteFile(filepath.Join(dir, "aliases"), []byte("stale"), 0o600)); err != nil {
			t.Fatal(err)
		}
		c.mu.Lock()
		c.publishLocked()
		c.mu.Unlock()
		c.settle()
		files := readTree(dir)
		if got := n.LocalStatus(); files["aliases"] != filesOf(1)["aliases"] || len(got.SavedEdits) != 1 || files[got.SavedEdits[0]] != "stale" {
			t.Errorf("after the upgrade, the node reports %+v and has %q", got, files)
		}
	})
}
