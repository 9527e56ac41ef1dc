package dns

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A byte order mark and duplicate records are harmless. An empty file, as a failed export leaves, is rejected.
func TestZoneFileAllowsDuplicatesButNotEmptiness(t *testing.T) {
	path := filepath.Join(t.TempDir(), "corp.zone")
	for text, want := range map[string]string{
		"\uFEFFwww CNAME mail\nmail A 192.0.2.1\nwww CNAME mail\nmail A 192.0.2.1\n": "",
		"www CNAME mail\nwww CNAME other\n":                                          "www.corp.example. has both a CNAME and other records",
		"; nothing\n":                                                                "corp.zone has no record",
		"":                                                                           "corp.zone has no record",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		z, err := readZone(Zone{Name: "corp.example", File: path})
		switch {
		case want != "":
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%q: %v; want %s", text, err, want)
			}
		case err != nil:
			t.Errorf("readZone(%q) failed: %v", text, err)
		case len(z.names["www.corp.example."]) != 1 || len(z.names["mail.corp.example."]) != 1:
			t.Errorf("readZone(%q) = %v, want one record per name", text, z.names)
		}
	}
}
