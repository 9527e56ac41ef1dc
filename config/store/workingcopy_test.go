package store

import (
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"quorumta/config"
	"quorumta/config/value"
)

const ownText = "node: n1\ntls: {cert: mx.pem, key: mx.key}\n"

// node is a directory whose configuration has a table for each file of its version.
type node struct {
	*WorkingCopy
	t *testing.T
}

func openNode(t *testing.T, dir string) node {
	main := filepath.Join(dir, MainFile)
	return node{OpenWorkingCopy(main, NewFileSets(config.PushedFilesDir(main))), t}
}

func newNode(t *testing.T) node {
	n := openNode(t, t.TempDir())
	n.write(MainFile, ownText+"lookups: [{name: t, file: a}]\n")
	return n
}

func (n node) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n node) write(name, text string) {
	n.must(os.MkdirAll(filepath.Dir(filepath.Join(n.dir, name)), 0o700))
	n.must(os.WriteFile(filepath.Join(n.dir, name), []byte(text), 0o600))
}

func (n node) read(name string) string {
	text, _ := os.ReadFile(filepath.Join(n.dir, name))
	return string(text)
}

// version stores the files, and returns a version that uses them.
func (n node) version(files map[string]string) InstallOptions {
	m := &Manifest{Key: make([]byte, 32)}
	text := "lookups:\n"
	for _, name := range slices.Sorted(maps.Keys(files)) {
		m.Files = append(m.Files, File{Path: name})
		text += "  - {name: t, file: " + name + "}\n"
	}
	id, err := n.store.Add(m, func(name string) (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(files[name])), nil })
	n.must(err)
	shared, err := config.ParseSharedPart(nil, []byte(WithFileSetID(text, id)))
	n.must(err)
	return InstallOptions{Shared: shared, Provenance: "a test"}
}

// runs returns the tables that the node would load now.
func (n node) runs() map[string]string {
	f, err := config.DecodeLeniently(nil, []byte(n.read(MainFile)), n.path, "")
	n.must(err)
	files := map[string]string{}
	for _, need := range f.FileRefs() {
		if text, _ := os.ReadFile(need.Path); need.IsPushable() {
			files[need.ConfiguredPath] = string(text)
		}
	}
	return files
}

// saved returns the content of the saved edits.
func (n node) saved() (texts []string) {
	for _, name := range n.ReportEdits().Saved {
		texts = append(texts, n.read(name))
	}
	return texts
}

var (
	one   = map[string]string{"a": "1", "sub/b": "1", "same": "s", "gone": "1"}
	two   = map[string]string{"a": "2", "sub/b": "2", "same": "s", "new": "2"}
	three = map[string]string{"a": "1", "sub/b": "3", "same": "s"}
)

// After a crash at any step, the node loads one of the two versions, and can go on to any version with its edit saved.
func TestCrashAtEveryStep(t *testing.T) {
	n := newNode(t)
	n.must(n.Install(n.version(one)))
	n.write("sub/b", "edit")
	before := n.runs()
	step := 0
	n.AfterStep = func() {
		step++
		for _, next := range []map[string]string{two, three} {
			crashed := openNode(t, t.TempDir())
			n.must(fs.WalkDir(os.DirFS(n.dir), ".", func(name string, e fs.DirEntry, err error) error {
				if err == nil && !e.IsDir() {
					crashed.write(name, n.read(name))
				}
				return err
			}))
			if got := crashed.runs(); !maps.Equal(got, before) && !maps.Equal(got, two) {
				t.Errorf("after step %d, the node loads the mixture %v", step, got)
			}
			v := crashed.version(next)
			n.must(crashed.Install(v))
			if got := crashed.runs(); !maps.Equal(got, next) || !slices.Contains(crashed.saved(), "edit") ||
				crashed.read("gone") != "" || crashed.NeedsUnpack(v.Shared.FileSetID) {
				t.Errorf("after step %d, the node ends with %v and has saved %q, want %v", step, got, crashed.saved(), next)
			}
		}
	}
	n.must(n.Install(n.version(two)))
	if got := n.saved(); step < 10 || !slices.Equal(got, []string{"edit"}) {
		t.Errorf("the switch took %d steps and saved %q", step, got)
	}
}

func TestEditAtEveryStep(t *testing.T) {
	for at, reached := 1, true; reached; at++ {
		n := newNode(t)
		n.must(n.Install(n.version(one)))
		step := 0
		n.AfterStep = func() {
			if step++; step == at {
				n.write("a", "edit")
			}
		}
		n.must(n.Install(n.version(two)))
		reached = step >= at
		inUse := n.runs()["a"] == "edit" && slices.Contains(n.ReportEdits().Edited, "a")
		if reached && !inUse && !slices.Contains(n.saved(), "edit") {
			t.Errorf("the edit after step %d is lost", at)
		}
	}
}

func TestRefusedVersionChangesNothing(t *testing.T) {
	n := newNode(t)
	n.must(n.Install(n.version(one)))
	n.write("same", "edit")
	n.write(MainFile, n.read(MainFile)+"submit_wait: 9s\n")
	before := n.runs()
	v := n.version(two)
	v.Reload = func() error { return errors.ErrUnsupported }
	if err := n.Install(v); err == nil || !maps.Equal(n.runs(), before) || len(n.saved()) > 0 || len(n.ReportEdits().EditedNames()) != 2 {
		t.Errorf("Install() = %v; the node runs %v and reports %+v", err, n.runs(), n.ReportEdits())
	}
}

func TestReturnToTheOriginalFiles(t *testing.T) {
	n := newNode(t)
	n.write("a", "original")
	original, err := n.CurrentVersion()
	n.must(err)
	v := n.version(one)
	v.RunningDigest = original.Shared.Digest
	n.must(n.Install(v))
	n.must(n.Install(original))
	if got := n.runs(); got["a"] != "original" || n.read("gone") != "" {
		t.Errorf("the node runs %v", got)
	}
}

// A node that cannot unpack a version runs it from the store.
func TestOwnKeysAndLinkTargetsStay(t *testing.T) {
	for _, name := range []string{"mx.key", "link/mx.key"} {
		n := newNode(t)
		n.write("mx.key", "own")
		n.must(os.Symlink(".", filepath.Join(n.dir, "link")))
		if err := n.Install(n.version(map[string]string{name: "shared"})); err == nil || n.read("mx.key") != "own" || n.runs()[name] != "shared" {
			t.Errorf("%s: Install() = %v, the key is %q, and the node runs %v", name, err, n.read("mx.key"), n.runs())
		}
	}
}

func TestIncludedFilesReachOtherNodes(t *testing.T) {
	author, n := newNode(t), newNode(t)
	author.write(MainFile, ownText+"include: limits.yaml\nrouters: [{include: routers/*.yaml}]\n")
	author.write("limits.yaml", "limits: {received: 7}\n")
	author.write("routers/a.yaml", "- {name: out, mx: {}}\n")
	dir, err := openDirectory(author.dir)
	n.must(err)
	n.must(dir.AddIncludes())
	id, err := n.store.AddDirectory(dir, n.store.ChecksumKey(""))
	n.must(errors.Join(err, dir.Close()))
	v, err := author.CurrentVersion()
	n.must(err)
	v.Shared, err = config.ParseSharedPart(nil, []byte(WithFileSetID(string(v.Shared.Text), id)))
	n.must(err)
	n.must(n.Install(v))
	text := []byte(n.read(MainFile))
	f, err := config.DecodeLeniently(nil, text, n.path, "")
	n.must(err)
	if len(f.Files()) != 3 || f.Digest() != v.Shared.Digest || config.Provenance(text) != v.Provenance || len(n.ReportEdits().EditedNames()) > 0 {
		t.Errorf("the node reads %q, reports %+v and has\n%s", f.Files(), n.ReportEdits(), text)
	}
}

// A node keeps its listeners when a version stops sharing them, and a witness never gets any.
func TestSharedSections(t *testing.T) {
	for own, want := range map[string][]string{"listeners: [{name: own}]\n": {"common"}, "cluster: {witness: true}\n": nil} {
		n := newNode(t)
		n.write(MainFile, ownText+own)
		for _, text := range []string{"shared: [listeners]\nlisteners: [{name: common}]\n", "submit_wait: 9s\nlisteners: [{name: ignored}]\n"} {
			shared, err := config.ParseSharedPart(nil, []byte(text))
			n.must(err)
			n.must(n.Install(InstallOptions{Shared: shared, Provenance: "a test"}))
			f, err := config.Decode([]byte(n.read(MainFile)), n.path, config.Options{})
			n.must(err)
			if f.Digest() != shared.Digest || !slices.EqualFunc(f.Listeners, want, func(l value.Listener, name string) bool { return l.Name == name }) {
				t.Errorf("the node has the listeners %+v, want %q, from\n%s", f.Listeners, want, n.read(MainFile))
			}
		}
	}
}
