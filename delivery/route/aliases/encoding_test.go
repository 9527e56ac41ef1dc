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
	var reported []string
	files := Files{Now: time.Now, OnErrors: func(path string, errs []LineProblem) {
		for _, f := range errs {
			reported = append(reported, f.String())
		}
	}}
	for key, want := range map[string]string{"info": " anna", "sales": " carl"} {
		if _, e, ok, err := files.Lookup(path, key); !ok || err != nil || strings.TrimSpace(e.Items) != strings.TrimSpace(want) {
			t.Errorf("Lookup(%s) = %+v, %v, %v, want %q", key, e, ok, err, want)
		}
	}
	if len(reported) != 1 || reported[0] != "3: the line is not valid UTF-8: save the file as UTF-8" {
		t.Errorf("reported errors = %q, want one about UTF-8 in line 3", reported)
	}
}

func TestSpreadsheetLinesAreReported(t *testing.T) {
	for line, want := range map[string]int{
		"info, ann": 1, "info;ann bob": 1, "info,:fail: gone": 1, `"info","ann, bob"`: 1, "info ; ann": 1, `"a,b": ann, bob`: 0,
	} {
		if table, errs := ParseTable(line + "\n"); len(errs) != want || table.invalidLines != want {
			t.Errorf("%q gives the errors %v, want %d", line, errs, want)
		}
	}
}

func TestQuotedListIsReported(t *testing.T) {
	if _, errs := ParseTable("staff\t\"ann@corp.example, bob@corp.example\"\n"); len(errs) != 1 {
		t.Errorf("errors = %v, want one", errs)
	}
}

func TestUndecodedUTF16IsUnusable(t *testing.T) {
	const unmarked = "a\x00:\x00 \x00b\x00\n\x00"
	for _, raw := range []string{unmarked, "\xff\xfe" + unmarked + "root: anna\r\n"} {
		for _, isList := range []bool{false, true} {
			if p := parseFile([]byte(raw), isList); !strings.Contains(p.unusable, "save the file as UTF-8") {
				t.Errorf("parseFile(%q, %v).unusable = %q, want advice to save it as UTF-8", raw, isList, p.unusable)
			}
		}
	}
}
