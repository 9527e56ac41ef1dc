package filesystem

import (
	"fmt"
	"regexp"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// fileNumber matches the file number in Pebble's error for an unreadable block.
var fileNumber = regexp.MustCompile(`file (\d{6,})\b`)

// WithDamagedPath adds the damaged file's path to an error from the database in dir, if the error identifies one.
func WithDamagedPath(fs vfs.FS, dir string, err error) error {
	if info := pebble.ExtractDataCorruptionInfo(err); info != nil {
		return fmt.Errorf("%s is damaged: %w", info.Path, err)
	}
	if number := fileNumber.FindStringSubmatch(err.Error()); number != nil && pebble.IsCorruptionError(err) {
		// Errors for blob files give only the number.
		for _, kind := range []string{".blob", ".sst"} {
			path := fs.PathJoin(dir, number[1]+kind)
			if _, statErr := fs.Stat(path); statErr == nil {
				return fmt.Errorf("%s is damaged: %w", path, err)
			}
		}
	}
	return err
}
