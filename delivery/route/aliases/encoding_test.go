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

func TestSpreadsheetLinesAreReported(t *testing.T) {
	for line, want := range map[string]int{
		"info, ann": 1, "info;ann bob": 1, "info,:fail: gone": 1, `"info","ann, bob"`: 1, "info ; ann": 1, `"a,b": ann, bob`: 0,
	} {
		if table, faults := ParseTable(line + "\n"); len(faults) != want || table.unread != want {
			t.Errorf("%q gives the errors %v, want %d", line, faults, want)
		}
	}
}

func TestQuotedListIsReported(t *testing.T) {
	if _, faults := ParseTable("staff\t\"ann@corp.example, bob@corp.example\"\n"); len(faults) != 1 {
		t.Errorf("errors = %v, want one", faults)
	}
}
