package table

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// poll calls Poll often enough to pick up a change, and returns the first error.
func poll(table Table) error {
	var first error
	for range 4 {
		if err := table.Poll(); first == nil {
			first = err
		}
	}
	return first
}

// An invalid change is reported once and leaves the table unchanged.
func TestReloadAcceptsValidChangesOnly(t *testing.T) {
	dir := t.TempDir()
	path := write(t, dir, "table", "ann old\nbob old\n")
	f, err := Open(path, Options{})
	if err != nil {
		t.Fatal(err)
	}
	expect := func(step, want, problem string) {
		t.Helper()
		err := poll(f)
		if problem == "" && err != nil || problem != "" && (err == nil || !strings.Contains(err.Error(), problem)) {
			t.Errorf("%s: got error %v, want %s", step, err, problem)
		}
		if again := poll(f); again != nil {
			t.Errorf("%s: Poll() reported %v again, want it only once", step, again)
		}
		if got := lookupText(t, f, "ann", false); got != want {
			t.Errorf("%s: got %s, want %s", step, got, want)
		}
		if fresh := f.IsCurrent(); fresh != (problem == "") {
			t.Errorf("%s: Fresh() = %t, want the opposite", step, fresh)
		}
	}
	expect("nothing", "old", "")
	write(t, dir, "table", "ann written\n")
	expect("written in its place", "written", "")
	if err := os.Rename(write(t, dir, "new", "ann renamed\n"), path); err != nil {
		t.Fatal(err)
	}
	expect("renamed", "renamed", "")
	write(t, dir, "table", "")
	expect("empty", "renamed", "table: the file is now empty, but the loaded version has 1")
	write(t, dir, "table", "# nothing but this\n")
	expect("comments alone", "renamed", "now empty")
	write(t, dir, "table", "bob x\nann hal")
	expect("half written", "renamed", "only partly written")
	write(t, dir, "table", "\"ann x\n\"bob\n")
	expect("broken", "renamed", "table:2: the closing quote is missing")
	write(t, dir, "table", "<!DOCTYPE html>\n<p>ann page</p>\nann page\n")
	expect("a page", "renamed", "table:1: the file contains a web page")
	write(t, dir, "table", "404: Not Found\n")
	expect("a server's error", "renamed", "table:1: the file contains a web page")
	write(t, dir, "table", "ann odd\n\"bob\n")
	expect("one odd line", "odd", "")
	write(t, dir, "table", "ann nearly\n"+strings.Repeat("<p>\n", 20))
	expect("nearly nothing", "odd", "table: the file is mostly invalid: 1 valid entries and 20 invalid lines")
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	expect("gone", "odd", "table: cannot read the file: no such file")
	write(t, dir, "table", "ann back\n")
	expect("back", "back", "")
}

func TestGrowingFileIsNotReloaded(t *testing.T) {
	dir := t.TempDir()
	f, err := Open(write(t, dir, "table", "ann old\n"), Options{})
	if err != nil {
		t.Fatal(err)
	}
	text := "bob new\n"
	for range 10 {
		text += "x y\n"
		write(t, dir, "table", text)
		if err := f.Poll(); err != nil || lookupText(t, f, "ann", false) != "old" {
			t.Fatalf("Poll() = %v, want nil and the old entry while the file is changing", err)
		}
	}
	write(t, dir, "table", text+"ann new\n")
	if err := poll(f); err != nil || lookupText(t, f, "ann", false) != "new" {
		t.Errorf("Poll() = %v, want nil and the new entry", err)
	}
}

// Kubernetes replaces the directory link ..data, through which the file's link points.
func TestKubernetesVolumeUpdateIsReloaded(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, "..1/table", "ann one\n")
	write(t, dir, "..2/table", "ann two\n")
	link := func(to, name string) {
		t.Helper()
		if err := errors.Join(os.Symlink(to, filepath.Join(dir, "new")), os.Rename(filepath.Join(dir, "new"), filepath.Join(dir, name))); err != nil {
			t.Fatal(err)
		}
	}
	link("..1", "..data")
	link("..data/table", "table")
	f, err := Open(filepath.Join(dir, "table"), Options{})
	if err != nil {
		t.Fatal(err)
	}
	link("..2", "..data")
	if err := poll(f); err != nil || lookupText(t, f, "ann", false) != "two" {
		t.Errorf("Poll() = %v, want nil and the new entry", err)
	}
}

func TestFolder(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, "secret", "outside\n")
	write(t, dir, "sites/corp.example", "\ufeffmail.corp.example \r\nmore\n")
	write(t, dir, "sites/far.example/ann", "inside")
	write(t, dir, "sites/..data/x", "hidden\n")
	if err := os.Symlink("../secret", filepath.Join(dir, "sites/link")); err != nil {
		t.Fatal(err)
	}
	f, err := OpenDir(filepath.Join(dir, "sites"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for key, want := range map[string]string{
		"corp.example": "mail.corp.example", "Corp.Example.": "mail.corp.example", "far.example/ann": "inside",
		"far.example": "far.example", "Far.Example.": "far.example", "far.example/..": "-", "far.example/": "-", "none": "-",
		"../secret": "-", "/etc/passwd": "-", "far.example/../../secret": "-", "..data/x": "-", "": "-", ".": "-", "a\x00b": "-",
		strings.Repeat("a", 5000): "-",
		"corp.example/x":          "-",
	} {
		if got := lookupText(t, f, key, true); got != want {
			t.Errorf("%.20q: got %q, want %q", key, got, want)
		}
	}
	if got := lookupText(t, f, "link", true); strings.Contains(got, "outside") {
		t.Errorf("Lookup() followed a link out of the directory: %s", got)
	}
	if _, err := OpenDir(filepath.Join(dir, "none")); err == nil {
		t.Error("OpenDir() of a missing directory succeeded, want an error")
	}
}

func TestDomains(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, "people/corp.example", "ann a\nbob@corp.example b\n@corp.example rest\n")
	write(t, dir, "people/xn--bcher-kva.example", "ann c\n")
	d, err := OpenDomains(filepath.Join(dir, "people", DomainPlaceholder), Options{})
	if err != nil {
		t.Fatal(err)
	}
	s := func(want map[string]string) {
		t.Helper()
		for key, want := range want {
			if got := lookupText(t, d, key, true); got != want {
				t.Errorf("%q: got %q, want %q", key, got, want)
			}
		}
	}
	s(map[string]string{
		"ann@Corp.example": "a", "ann+x@corp.example": "a", "bob@corp.example": "b", "eve@corp.example": "rest", "ann@Bücher.example": "c",
		"ann@far.example": "-", "x@../people/corp.example": "-", "x@[127.0.0.1]": "-", "": "-", "x@..": "-",
	})
	write(t, dir, "people/far.example", "ann d\n")
	write(t, dir, "people/corp.example", "ann new\n")
	if err := poll(d); err != nil {
		t.Error(err)
	}
	s(map[string]string{"ann@far.example": "d", "ann@corp.example": "new", "bob@corp.example": "-"})
	write(t, dir, "people/corp.example", "")
	if err := poll(d); err == nil || !strings.Contains(err.Error(), "people/corp.example: the file is now empty") {
		t.Errorf("Poll() = %v, want an error about the empty file", err)
	}
	if err := os.Remove(filepath.Join(dir, "people/far.example")); err != nil {
		t.Fatal(err)
	}
	if err := poll(d); err != nil {
		t.Error(err)
	}
	s(map[string]string{"ann@far.example": "-", "ann@corp.example": "new"})
	if err := os.RemoveAll(filepath.Join(dir, "people")); err != nil {
		t.Fatal(err)
	}
	if err := poll(d); err == nil || !strings.Contains(err.Error(), "all per-domain files have disappeared") {
		t.Errorf("Poll() = %v, want an error that all files have disappeared", err)
	}
	s(map[string]string{"ann@corp.example": "new", "ann@other.example": "error: " + errAllFilesMissing(d.path).Error()})
}

func TestBrokenFileAffectsOnlyItsDomain(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, "a.example", "ann x\n\"bob\n")
	write(t, dir, "b.example", "\"bob\n")
	d, err := OpenDomains(filepath.Join(dir, DomainPlaceholder), Options{})
	if err != nil {
		t.Fatal(err)
	}
	if got := lookupText(t, d, "ann@a.example", false); got != "x" {
		t.Errorf("Lookup() in a valid file = %s, want x", got)
	}
	if got := lookupText(t, d, "bob@b.example", false); !strings.HasPrefix(got, "error: ") {
		t.Errorf("Lookup() in a broken file = %s, want an error", got)
	}
	if got := d.Skipped().Error(); !strings.Contains(got, "a.example:2: the closing quote") || !strings.Contains(got, "b.example:1: the closing quote") {
		t.Errorf("Skipped() = %s, want the errors of both files", got)
	}
	write(t, dir, "b.example", "bob y\n")
	if err := poll(d); err != nil || strings.Contains(d.Skipped().Error(), "b.example") || lookupText(t, d, "bob@b.example", false) != "y" {
		t.Errorf("after the fix, Poll() = %v and Skipped() = %v; want b.example loaded without errors", err, d.Skipped())
	}
}

func TestLeastRecentlyUsedFilesAreEvicted(t *testing.T) {
	dir := t.TempDir()
	d, err := OpenDomains(filepath.Join(dir, DomainPlaceholder), Options{})
	if err != nil {
		t.Fatal(err)
	}
	f := open(t, "a b\n", Options{})
	d.mu.Lock()
	defer d.mu.Unlock()
	for i := range maxCachedFiles + 5 {
		d.cacheLocked(strings.Repeat("x", i+1), f)
	}
	if n := len(d.files); n > maxCachedFiles || n < maxCachedFiles*8/10 || d.files["x"] != nil {
		t.Errorf("%d files are cached, want 80%% to 100%% of %d, without the oldest", n, maxCachedFiles)
	}
}
