package aliases

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestBOMIsIgnoredAndInvalidUTF8IsReported(t *testing.T) {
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
			t.Errorf("Lookup(%s) = %+v, %v, %v, want %q", key, e, ok, err, want)
		}
	}
	if len(told) != 1 || told[0] != "3: the line is not valid UTF-8: save the file as UTF-8" {
		t.Errorf("reported errors = %q, want one about UTF-8 in line 3", told)
	}
}
