package store

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestDamageRecordsAreDurable(t *testing.T) {
	fs := vfs.NewCrashableMem()
	if err := fs.MkdirAll("notes", 0o700); err != nil {
		t.Fatal(err)
	}
	root, err := fs.OpenDir("")
	if err == nil {
		err = root.Sync()
	}
	if err != nil {
		t.Fatal(err)
	}
	n := damageRecords{fs: fs, dir: "notes"}
	if _, ok := n.read("1"); ok || n.exist() || n.remove("1") != nil {
		t.Error("an empty directory has a record, or removing a missing one failed")
	}
	if err := n.write("1", "one"); err != nil {
		t.Fatal(err)
	}
	n.fs = fs.CrashClone(vfs.CrashCloneCfg{})
	if text, ok := n.read("1"); !ok || text != "one" || !n.exist() {
		t.Errorf("read after a crash = %q, %v, want the record", text, ok)
	}
	if err := n.remove("1"); err != nil || n.exist() {
		t.Errorf("remove = %v, want nil and no remaining records", err)
	}
}
