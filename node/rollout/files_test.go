package rollout

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/admin/api"
	"quorumta/cluster/control"
	"quorumta/config"
	"quorumta/config/store"
)

// filesOf returns the files of the configuration with the number c. Two of three configurations have files, and
// successive ones may have the same key.
func filesOf(c int) map[string]string {
	if c%3 == 0 {
		return nil
	}
	return map[string]string{"aliases": fmt.Sprint("table ", c, "\n"), "dkim/mail.key": fmt.Sprint("secret ", c/4), fmt.Sprint("extra", c%2): ""}
}

// prepare uploads the files of the configuration c to the node, and returns the text to push.
func (n *fakeNode) prepare(c int) string {
	files := filesOf(c)
	if files == nil {
		return sharedText(c)
	}
	m := &store.Manifest{Key: make([]byte, 32)}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		sum, _ := m.Sum(strings.NewReader(files[name]))
		m.Files = append(m.Files, store.File{Path: name, Size: int64(len(files[name])), Sum: sum, Secret: strings.HasSuffix(name, ".key")})
	}
	staged, err := n.Stage(api.StageRequest{Manifest: m.Encode()})
	for i := 0; err == nil && i < len(staged.Missing); i++ {
		err = n.Upload(api.UploadRequest{ID: m.ID(), File: staged.Missing[i], Data: []byte(files[m.Files[staged.Missing[i]].Path])})
	}
	if err != nil {
		n.c.t.Fatal(err)
	}
	tables := fmt.Sprintf("lookups: [{name: a, file: aliases}, {name: k, file: dkim/mail.key}, {name: x, file: extra%d}]\n", c%2)
	return sharedText(c) + tables + config.PushedFilesKey + ": " + m.ID() + "\n"
}

// readTree returns the content of the files below dir.
func readTree(dir string) map[string]string {
	files := map[string]string{}
	_ = fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if text, err := os.ReadFile(filepath.Join(dir, name)); err == nil {
			files[name] = string(text)
		}
		return nil
	})
	return files
}

// copyTree copies the files below one directory to another.
func copyTree(t *testing.T, from, to string) {
	for name, text := range readTree(from) {
		path := filepath.Join(to, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Error(err)
		}
	}
}

// expectFiles fails unless the files that the node reads for text are those of the configuration c, apart from
// appended edits.
func (n *fakeNode) expectFiles(text []byte, stored bool, c int) {
	f, err := config.Decode(text, n.file, config.Options{ReadFromStore: stored})
	if err != nil {
		n.c.t.Error(err)
		return
	}
	n.expectNeeds(f, c)
}

// expectNeeds is like expectFiles for a decoded configuration.
func (n *fakeNode) expectNeeds(f *config.File, c int) {
	got := map[string]string{}
	for _, need := range f.FileRefs() {
		if content, err := os.ReadFile(need.Path); err == nil && need.IsPushable() {
			got[need.ConfiguredPath], _, _ = strings.Cut(string(content), editMark)
		}
	}
	if f.PushedFiles != "" && !n.witness && !maps.Equal(got, filesOf(c)) {
		n.c.t.Errorf("%s loads configuration %d with the files %q, want %q", n.name, c, got, filesOf(c))
	}
}

func (n *fakeNode) step() {
	if f := n.atStep.Load(); f != nil {
		(*f)()
	}
}

// The majority that must store the files is one of full nodes, and a witness gets none of them.
func TestFilesNeedAMajorityOfFullNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, 3)
		first, second, witness := c.nodes[0], c.nodes[1], c.nodes[2]
		for _, n := range c.nodes {
			n.crash()
		}
		witness.witness = true
		first.start()
		witness.start()
		if _, err := first.Push(t.Context(), api.PushRequest{Text: first.prepare(1)}); err == nil || len(first.List()) > 0 {
			t.Errorf("Push() with one of two full nodes = %v, want a refusal", err)
		}
		second.start()
		first.mustPush(first.prepare(1), 0)
		expectRuns(t, 1, c.nodes...)
		if text, err := store.MethodFetchFile.Call(t.Context(), witness.Call, first.name, store.FetchRequest{ID: first.runningFileSetID()}); err == nil {
			t.Errorf("a witness fetched %s", text)
		}
		if _, err := witness.Stage(api.StageRequest{}); err == nil {
			t.Error("a witness accepted an upload")
		}
		stored := slices.Collect(maps.Values(readTree(filepath.Dir(witness.file))))
		for _, content := range c.contents {
			text, _ := decompress(content)
			stored = append(stored, string(text))
		}
		if all := strings.Join(stored, ""); strings.Contains(all, "secret") || strings.Contains(all, "table") {
			t.Errorf("the witness or the cluster map has the content of a file:\n%s", all)
		}
	})
}

// A node can push just after its start, when the others still take it for down.
func TestFilesAreFetchedFromARestartedNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, 3)
		n := c.nodes[0]
		n.unannounced.Store(true)
		n.mustPush(n.prepare(1), 0)
		expectRuns(t, 1, c.nodes...)
	})
}

func TestUnchangedFilesAreNotSentAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, 3)
		n := c.nodes[0]
		n.mustPush(n.prepare(5), 0)
		c.settle()
		c.nodes[1].directory.AfterStep = nil
		var steps atomic.Int32
		c.nodes[1].atStep.Store(new(func() { steps.Add(1) }))
		text := n.prepare(7)
		d, err := n.Diff(t.Context(), api.DiffRequest{Text: text})
		if err != nil || !strings.Contains(d.Diff, "-table 5\n+table 7\n") || strings.Contains(d.Diff, "file dkim/mail.key") {
			t.Errorf("Diff() = %+v, %v; want the change to the table", d, err)
		}
		if n.mustPush(text, 0); steps.Load() != 5 {
			t.Errorf("the switch took %d steps, want 5: the manifest, the table, the validation and two reloads", steps.Load())
		}
		d, err = n.Diff(t.Context(), api.DiffRequest{Text: n.prepare(8)})
		if err != nil || !strings.Contains(d.Diff, "dkim/mail.key: changed") || strings.Contains(d.Diff, "secret 2") {
			t.Errorf("Diff() = %+v, %v; want the key named but not shown", d, err)
		}
	})
}

// storedVersions returns the content of the node's store, without what belongs only to its working copy.
func (n *fakeNode) storedVersions() map[string]string {
	files := readTree(config.PushedFilesDir(n.file))
	delete(files, filepath.Base(config.DirectoryStatePath(n.file)))
	delete(files, ".gitignore")
	delete(files, n.directory.State().OriginalFiles+".json")
	return files
}

// Every full node ends up with the files of all retained configurations and no others, and a backup has them all.
func TestUpkeepRepairsAndPrunes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, 3)
		n, late := c.nodes[0], c.nodes[2]
		late.crash()
		for i := range retainedConfigs + 3 {
			shared, err := config.ParseSharedPart(nil, []byte(n.prepare(3*i+1)))
			x := control.Item{Name: configItem, Label: shared.Digest, By: "ann"}
			if err := errors.Join(err, n.storeConfig(t.Context(), x, shared.Text, n.history().newest.Number)); err != nil {
				t.Fatal(err)
			}
		}
		late.start()
		c.settle()
		n.prepare(1001) // compared, but never pushed
		running := filepath.Join(config.PushedFilesDir(n.file), n.runningFileSetID())
		err := errors.Join(os.WriteFile(filepath.Join(running, "aliases"), []byte("edited"), 0o600), os.WriteFile(filepath.Join(running, "stray"), nil, 0o600))
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(store.PruneGrace + 2*fileMaintenanceInterval)
		synctest.Wait()
		want := late.storedVersions()
		if got := n.storedVersions(); len(want) != 4*retainedConfigs || !maps.Equal(got, want) {
			t.Errorf("the nodes have %d and %d files, want the same %d", len(got), len(want), 4*retainedConfigs)
		}
		var stream bytes.Buffer
		restored := t.TempDir()
		archive, err := n.BackUpFiles(t.Context())
		if err == nil {
			_, err = archive.WriteTo(&stream)
		}
		if size, _ := archive.Size(); err != nil || size != int64(stream.Len()) {
			t.Fatalf("the archive has %d of %d bytes: %v", stream.Len(), size, err)
		}
		if err := store.NewFileSets(restored).Unpack(&stream); err != nil || !maps.Equal(readTree(restored), want) {
			t.Errorf("Unpack() = %v with %d files, want those of the nodes", err, len(readTree(restored)))
		}
	})
}

// The preview and the trial must know which settings a changed file affects.
func TestChangedFilesMarkTheirSettings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFakeCluster(t, 1).nodes[0]
		const settings = "routers: [{name: a, redirect: {files: [aliases]}}]\ndkim: [{name: d, key: '\"dkim/\" + from.domain + \".key\"'}]\n"
		load := func(c int) (*config.File, []byte) {
			text := []byte(n.prepare(c) + settings)
			f, err := config.DecodeLeniently(nil, text, n.file, "")
			if err != nil {
				t.Fatal(err)
			}
			return f, text
		}
		running, _ := load(5)
		for c, want := range map[int]int{5: 0, 7: 2, 8: 5} {
			other, text := load(c)
			if marked, err := n.markChangedFiles(text, running, other); err != nil || bytes.Count(marked, []byte("(changed)")) != want {
				t.Errorf("configuration %d: %v, want %d changed settings in\n%s", c, err, want, marked)
			}
		}
	})
}
