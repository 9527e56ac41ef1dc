package rules

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/internal/config"
)

// TestIncludedFilesAreValidated: what an alias includes is told when it is not there or
// cannot be read, and so is a file that has nothing.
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
	f.Routers[0].Redirect = &config.Redirect{Files: []string{dir + "/aliases", dir + "/empty"}}
	told := strings.Join(Included(f), "\n")
	for _, want := range []string{dir + "/staff:2: the line is not valid UTF-8", dir + "/aliases:3: ", "/gone", dir + "/empty is empty"} {
		if !strings.Contains(told, want) {
			t.Errorf("%s is not told:\n%s", want, told)
		}
	}
}
