package setup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// missingFiles returns the paths of those of the named files that are missing for a configuration in dir.
func missingFiles(dir string, names []string) (paths []string) {
	for _, name := range names {
		path := ResolvePath(dir, name)
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			paths = append(paths, path)
		}
	}
	return paths
}

// ResolvePath returns the path of a file that a configuration in dir names.
func ResolvePath(dir, name string) string {
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(dir, name)
}

// maxNamedMissingFiles limits the files that an error names.
const maxNamedMissingFiles = 20

// errMissingFiles is wrapped by the result of MissingFilesError.
var errMissingFiles = errors.New("files that this machine lacks")

// MissingFilesError returns the error of a command that has stopped because this machine lacks the files at paths, or
// nil if there are none. subject names the configuration that needs them.
func MissingFilesError(subject string, paths []string) error {
	paths = slices.Compact(slices.Sorted(slices.Values(paths)))
	if len(paths) == 0 {
		return nil
	}
	list := strings.Join(paths[:min(len(paths), maxNamedMissingFiles)], ", ")
	if len(paths) > maxNamedMissingFiles {
		list += fmt.Sprintf(" and %d more", len(paths)-maxNamedMissingFiles)
	}
	return fmt.Errorf("nothing was changed, because %s needs %w: %s; install them and run the command again, or use --ignore-missing-files and install them before you start the node", subject, errMissingFiles, list)
}
