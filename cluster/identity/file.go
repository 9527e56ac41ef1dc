package identity

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// sealMark begins a file's last line: the CRC32C, in hex, of what is before it.
const sealMark = "crc32c "

// seal is the text with its checksum.
func seal(text []byte) []byte {
	text = append(bytes.TrimRight(bytes.Clone(text), "\n"), '\n')
	return fmt.Appendf(text, "%s%08x\n", sealMark, crc32.Checksum(text, castagnoli))
}

// open checks and removes the checksum. sealed is false for a text that has
// none, as in older versions.
func open(path string, text []byte) (content []byte, sealed bool, err error) {
	i := bytes.LastIndex(text, []byte("\n"+sealMark))
	if i < 0 {
		return text, false, nil
	}
	if i++; !bytes.Equal(seal(text[:i]), text) {
		return nil, false, damaged(path)
	}
	return text[:i], true, nil
}

func damaged(path string) error {
	return fmt.Errorf("%s is damaged (checksum mismatch). To rejoin as a new node, "+
		"empty the data directory and run quorumta cluster join", path)
}

func (i *Identity) path(name string) string { return i.owner.FS.PathJoin(i.owner.Dir, name) }

// read reads a sealed file; the error of one that is absent is fs.ErrNotExist.
func (i *Identity) read(name string) (text []byte, sealed bool, err error) {
	f, err := i.owner.FS.Open(i.path(name))
	if err != nil {
		if _, absent := i.owner.FS.Stat(i.path(name)); absent != nil {
			return nil, false, fs.ErrNotExist
		}
		return nil, false, err
	}
	text, err = io.ReadAll(f)
	if err = errors.Join(err, f.Close()); err != nil {
		return nil, false, err
	}
	return open(i.path(name), text)
}

// replace replaces a file as a whole, sealed.
func (i *Identity) replace(name string, text []byte) error {
	files := i.owner.FS
	if err := files.MkdirAll(i.owner.Dir, 0o700); err != nil {
		return err
	}
	f, err := files.Create(i.path(name+".new"), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.Write(seal(text))
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := files.Rename(i.path(name+".new"), i.path(name)); err != nil {
		return err
	}
	return i.syncDir(i.owner.Dir)
}

// syncDir makes the names in a directory durable.
func (i *Identity) syncDir(dir string) error {
	d, err := i.owner.FS.OpenDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
