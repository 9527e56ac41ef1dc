package node

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestReloadedKeysAreDocumented checks that the manual lists exactly the reloadable keys.
func TestReloadedKeysAreDocumented(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../docs/configuration.md")
	if err != nil {
		t.Fatal(err)
	}
	_, list, _ := strings.Cut(string(page), "\n## Reloading\n")
	list = regexp.MustCompile("(?m)^`.*$").FindString(list)
	if reported := strings.Split(strings.Trim(list, "`"), "`, `"); !slices.Equal(reported, reloadableKeys) {
		t.Errorf("the manual lists %v, want %v", reported, reloadableKeys)
	}
}
