package store

import (
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// New files use the first format, and UpgradeFormat upgrades an open store.
func TestRaiseUpgradesFileFormat(t *testing.T) {
	s := open(t, vfs.NewMem())
	defer mustClose(t, s)
	before := s.log.FormatMajorVersion()
	if before != pebbleFormatFor(0) || before > pebble.FormatNewest {
		t.Errorf("new files have format %d, and the first level allows %d", before, pebbleFormatFor(0))
	}
	if err := s.UpgradeFormat(1000); err != nil {
		t.Fatal(err)
	}
	for name, db := range map[string]*pebble.DB{"log": s.log, "state": s.state} {
		if got := db.FormatMajorVersion(); got != pebbleFormatFor(1000) {
			t.Errorf("%s: format %d after the upgrade, want %d", name, got, pebbleFormatFor(1000))
		}
	}
}

// The file format follows the finalized cluster format version, not the Pebble version.
func TestTheFormatWaitsForTheUpgrade(t *testing.T) {
	all := []format{{0, 24}, {9, 26}, {12, 27}}
	for level, want := range map[int]pebble.FormatMajorVersion{0: 24, 8: 24, 9: 26, 11: 26, 12: 27, 99: 27} {
		if got := selectFormat(all, level); got != want {
			t.Errorf("level %d: format %d, want %d", level, got, want)
		}
	}
	// Nodes of the first version that pinned the format have this one on disk.
	if got := pebbleFormatFor(0); got != 24 {
		t.Errorf("formatAt(0) = %d, want 24", got)
	}
}
