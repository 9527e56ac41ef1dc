package aliases

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// TestFilesOfOtherEncodings: a byte-order mark does not hide the first entry, and a
// line that is not valid UTF-8 is told, for it matches nobody.
func TestFilesOfOtherEncodings(t *testing.T) {
	path := filepath.Join(t.TempDir(), "aliases")
	if err := os.WriteFile(path, []byte("\uFEFFinfo: anna\n# B\xfcro\nm\xfcller: bert\nsales: carl\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	var told []string
	files := Files{Now: time.Now, Told: func(path string, faults []Fault) {
		for _, f := range faults {
			told = append(told, f.String())
		}
	}}
	for key, want := range map[string]string{"info": " anna", "sales": " carl"} {
		if _, e, ok, err := files.Lookup(path, key); !ok || err != nil || strings.TrimSpace(e.Items) != strings.TrimSpace(want) {
			t.Errorf("%s: %+v, %v, %v", key, e, ok, err)
		}
	}
	if len(told) != 1 || told[0] != "3: the line is not valid UTF-8: save the file as UTF-8" {
		t.Errorf("told: %q", told)
	}
}
