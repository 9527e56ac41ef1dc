package mailimport

import (
	"cmp"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// manifestFS shows a database as if its markers named the given MANIFEST and the newest format, and it had no OPTIONS
// file. Pebble refuses a database if one of these files is damaged, although they hold no data.
type manifestFS struct {
	vfs.FS
	manifest string
}

// List implements vfs.FS. A marker's name is its whole content, so Pebble never opens it.
func (m manifestFS) List(dir string) ([]string, error) {
	names, err := m.FS.List(dir)
	if err != nil {
		return nil, err
	}
	names = slices.DeleteFunc(names, func(name string) bool {
		return strings.HasPrefix(name, "marker.") || strings.HasPrefix(name, "OPTIONS-")
	})
	return append(names, "marker.manifest.000001."+m.manifest, "marker.format-version.000001."+pebble.FormatNewest.String()), nil
}

// listManifests returns the names of a database's MANIFEST files, newest first, or nil if dir is unreadable.
func listManifests(dir string) []string {
	names, _ := vfs.Default.List(dir)
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, "MANIFEST-") })
	// A number is padded to six digits, and may have more.
	slices.SortFunc(names, func(a, b string) int { return cmp.Or(cmp.Compare(len(b), len(a)), cmp.Compare(b, a)) })
	return names
}
