package compile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/config/strict"
	"quorumta/config/value"
)

// TestIncludedFilesAreValidated covers missing and badly encoded :include: files, and an empty alias file.
func TestIncludedFilesAreValidated(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"aliases": "# lists\nstaff: :include:" + dir + "/staff\nnews: :include:" + dir + "/gone\n",
		"staff":   "anna@corp.example\nm\xfcller@corp.example\n", "empty": "\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	f := load(t, dir, "")
	f.Routers[0].Redirect = &value.Redirect{Files: []string{dir + "/aliases", dir + "/empty"}}
	warnings := strings.Join(strict.Lines(newTableReview(f, nil).includedFindings()), "\n")
	for _, want := range []string{dir + "/staff:2: the line is not valid UTF-8", dir + "/aliases:3: ", "/gone", dir + "/empty: the file is empty"} {
		if !strings.Contains(warnings, want) {
			t.Errorf("includedFindings() lacks %s:\n%s", want, warnings)
		}
	}
}
