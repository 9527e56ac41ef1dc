package compile

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestVersionOfOptionalTableChangesWhenItIsLoaded(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "access")
	o := opened(t, load(t, dir, "lookups:\n  - {name: access, file: "+path+", optional: true}\n"))
	o.Activate()
	absent := o.cache.Versions()
	if err := os.WriteFile(path, []byte("example.org OK\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	written := o.cache.Versions()
	if slices.Equal(written, absent) {
		t.Error("the version did not change when the file appeared")
	}
	if err := o.Tables["access"].Local.Poll(); err != nil {
		t.Fatal(err)
	}
	current := o.cache.Versions()
	if slices.Equal(current, written) {
		t.Error("the version did not change when the file was loaded")
	}
	if !slices.Equal(o.cache.Versions(), current) {
		t.Error("the version changed although the table did not")
	}
}
