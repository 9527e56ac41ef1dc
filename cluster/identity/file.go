package identity

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/internal/fileutil"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// checksumPrefix starts a file's last line, which holds the CRC32C of the preceding lines in hex.
const checksumPrefix = "crc32c "

// addChecksum returns text followed by a checksum line.
func addChecksum(text []byte) []byte {
	text = append(bytes.TrimRight(bytes.Clone(text), "\n"), '\n')
	return fmt.Appendf(text, "%s%08x\n", checksumPrefix, crc32.Checksum(text, castagnoli))
}

// verifyChecksum checks and removes the checksum line. hasChecksum is false if there is none, as in files written
// by older versions.
func verifyChecksum(path string, text []byte) (content []byte, hasChecksum bool, err error) {
	i := bytes.LastIndex(text, []byte("\n"+checksumPrefix))
	if i < 0 {
		return text, false, nil
	}
	i++
	if !bytes.Equal(addChecksum(text[:i]), text) {
		return nil, false, checksumError(path)
	}
	return text[:i], true, nil
}

// checksumError returns the error for a corrupt file.
func checksumError(path string) error {
	return fmt.Errorf("%s is damaged (checksum mismatch). To rebuild the node, run quorumta cluster rejoin", path)
}

// path returns the path of a file in the data directory.
func (i *Identity) path(name string) string { return i.options.FS.PathJoin(i.options.Dir, name) }

// readFile reads a file in the data directory and verifies its checksum. It returns fs.ErrNotExist if the file
// is missing.
func (i *Identity) readFile(name string) (text []byte, hasChecksum bool, err error) {
	f, err := i.options.FS.Open(i.path(name))
	if err != nil {
		if _, statErr := i.options.FS.Stat(i.path(name)); statErr != nil {
			return nil, false, fs.ErrNotExist
		}
		return nil, false, err
	}
	text, err = io.ReadAll(f)
	err = errors.Join(err, f.Close())
	if err != nil {
		return nil, false, err
	}
	return verifyChecksum(i.path(name), text)
}

// replaceFile atomically and durably replaces a file in the data directory with text and its checksum.
func (i *Identity) replaceFile(name string, text []byte) error {
	files := i.options.FS
	if err := files.MkdirAll(i.options.Dir, 0o700); err != nil {
		return err
	}
	f, err := files.Create(i.path(name+".new"), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.Write(addChecksum(text))
	err = errors.Join(err, f.Sync(), f.Close())
	if err != nil {
		return err
	}
	if err := files.Rename(i.path(name+".new"), i.path(name)); err != nil {
		return err
	}
	return fileutil.SyncDirFS(i.options.FS, i.options.Dir)
}
