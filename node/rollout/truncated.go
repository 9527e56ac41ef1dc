package rollout

import (
	"bytes"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"quorumta/internal/config"
	"quorumta/internal/config/schema"
)

// tableKey matches the key paths that name a table with one entry per line.
var tableKey = regexp.MustCompile(`^(lookups\[\d+\]\.file|nets\.|lists\.|routers\[\d+\]\.redirect\.files)`)

// truncatedTables names the tables that look only partly written in next, compared with their previous version.
func truncatedTables(previous, next *config.File) (found []string) {
	before, after := tablePaths(previous), tablePaths(next)
	for _, name := range slices.Sorted(maps.Keys(after)) {
		oldSize, wasTerminated := measureTable(before[name])
		switch size, terminated := measureTable(after[name]); {
		case size == 0 && oldSize > 0:
			found = append(found, name+" is now empty; if that is intended, leave a comment in it")
		case size > 0 && wasTerminated && !terminated && size < oldSize-int64(len("\r\n")):
			found = append(found, name+" has shrunk and its last line has no newline, so it may be only partly written")
		}
	}
	return found
}

// tablePaths maps the names of the tables in f to their paths.
func tablePaths(f *config.File) map[string]string {
	paths := map[string]string{}
	for _, n := range f.Needs() {
		if n.Kind == schema.File && n.Pushable() && tableKey.MatchString(n.Key) {
			paths[filepath.Clean(n.Written)] = n.Path
		}
	}
	return paths
}

// measureTable returns the size of a file, or -1 if it cannot be read, and whether it ends with a newline.
func measureTable(name string) (size int64, terminated bool) {
	f, err := os.Open(name)
	if err != nil {
		return -1, false
	}
	defer func() { _ = f.Close() }()
	if size, err = f.Seek(0, io.SeekEnd); err != nil {
		return -1, false
	}
	end := make([]byte, min(size, 2))
	_, err = f.ReadAt(end, size-int64(len(end)))
	return size, err == nil && bytes.HasSuffix(bytes.TrimRight(end, "\x00"), []byte("\n")) // also in UTF-16
}
