package fallback

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/internal/fileutil"
	"quorumta/mail"
	"quorumta/queue/event"
)

// Dir is the subdirectory of the data directory that holds the fallback queue.
const Dir = "fallback"

// The suffix of a file's name shows who owns the message. Renaming works even on a full disk.
const (
	unfinishedSuffix = ".tmp"
	localSuffix      = ".mail"
	handoverSuffix   = ".handover"
)

// A message's file is a sequence of records:
//
//	| CRC-32 of the rest | length of the payload | type | payload |
//	| 4 BE               | 4 BE                  | 1    |         |
//
// The parts of the content come first, then the acceptance, then the events of local delivery. Content is encrypted as
// in the Raft log.
const (
	headerBytes = 9
	// maxPayloadBytes leaves room for maxOutcomeBytes in the Raft log entry of the handover.
	maxPayloadBytes = 640 << 10
)

// recordType says what a record holds.
type recordType byte

const (
	// groupRecord has an event.Entry with one group.
	groupRecord recordType = iota + 1
	// startRecord and finishRecord enclose the first delivery run of each process, to detect a message that crashes it.
	startRecord
	finishRecord
)

// errBadRecord means that a record was written incompletely or is corrupt.
var errBadRecord = errors.New("a record is incomplete or corrupt")

// record is a decoded record.
type record struct {
	kind  recordType
	group event.Group
}

// partKey identifies a part of the content of a message or of one of its reports.
type partKey struct {
	id mail.MessageID
	n  uint32
}

// File is the index of a message's file. The content stays on disk. It is not safe for concurrent use.
type File struct {
	fs   vfs.FS
	path string
	size int64
	// offsets locates the record that holds each part.
	offsets map[partKey]int64
	// crashes counts the latest delivery runs that did not finish.
	crashes int
	history
}

// ListFiles returns the files of the messages in a data directory's fallback queue, oldest first.
func ListFiles(disk vfs.FS, dataDir string) (paths []string, err error) {
	names, err := disk.List(disk.PathJoin(dataDir, Dir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("cannot list the fallback queue: %w", err)
	}
	slices.Sort(names)
	for _, name := range names {
		if suffix := filepath.Ext(name); suffix == localSuffix || suffix == handoverSuffix {
			paths = append(paths, disk.PathJoin(dataDir, Dir, name))
		}
	}
	return paths, nil
}

// newFile returns the index of an empty file.
func newFile(disk vfs.FS, path string) *File {
	return &File{fs: disk, path: path, offsets: map[partKey]int64{}, claimed: map[uint32]bool{}}
}

// ReadFile verifies and indexes a message's file.
func ReadFile(disk vfs.FS, path string) (*File, error) {
	f := newFile(disk, path)
	err := f.scan()
	switch {
	case f.accepted != nil && errors.Is(err, errBadRecord):
		f.incomplete = true
	case err != nil:
		return nil, fmt.Errorf("cannot read %s: %w", path, err)
	case f.accepted == nil:
		return nil, fmt.Errorf("cannot read %s: its envelope is missing", path)
	}
	return f, nil
}

// Part returns part n of the stored content of the message or report with the given ID.
func (f *File) Part(id mail.MessageID, n uint32) ([]byte, error) {
	in, err := f.fs.Open(f.path)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	r, _, err := readRecord(in, f.offsets[partKey{id, n}])
	if err != nil {
		return nil, fmt.Errorf("cannot read %s: %w", f.path, err)
	}
	for _, e := range r.group.Events {
		if key, content, ok := contentOf(r.group, e); ok && key == (partKey{id, n}) {
			return content, nil
		}
	}
	return nil, fmt.Errorf("%s lacks part %d of message %s", f.path, n, id)
}

// LoadContent reads the stored content for an Accepted from Groups. It sets a.Content, or calls visit for each part.
func (f *File) LoadContent(a *event.Accepted, visit func(*event.BodyPart) error) (err error) {
	if a.Parts == 0 {
		a.Content, err = f.Part(a.ID, 0)
		return err
	}
	for n := range a.Parts {
		part := &event.BodyPart{Submitter: a.Submitter, N: n, KeyID: a.Encryption.Key}
		if a.IsEncrypted() {
			part.Size = uint32(min(a.Size-int64(n)*event.MaxPartBytes, event.MaxPartBytes))
		}
		part.Content, err = f.Part(a.ID, n)
		if err != nil {
			return err
		}
		if err := visit(part); err != nil {
			return err
		}
	}
	return nil
}

// contentOf returns the content that an event of g carries, if any.
func contentOf(g event.Group, e event.Event) (_ partKey, content []byte, ok bool) {
	switch e := e.(type) {
	case *event.BodyPart:
		return partKey{g.ID, e.N}, e.Content, true
	case *event.Accepted:
		return partKey{e.ID, 0}, e.Content, e.Parts == 0
	}
	return partKey{}, nil, false
}

// scan indexes the records up to the first error.
func (f *File) scan() error {
	in, err := f.fs.Open(f.path)
	if err != nil {
		return err
	}
	defer in.Close()
	info, err := in.Stat()
	if err != nil {
		return err
	}
	for f.size < info.Size() {
		r, size, err := readRecord(in, f.size)
		if err != nil {
			return err
		}
		f.index(r, size)
	}
	return nil
}

// readRecord returns the record at an offset, and its size.
func readRecord(in io.ReaderAt, offset int64) (r record, size int, err error) {
	// The header is the CRC-32 of the rest (4 bytes), the payload's length (4) and the record type (1).
	b, err := readAt(in, offset, headerBytes)
	if err != nil {
		return r, 0, err
	}
	b, err = readAt(in, offset, headerBytes+min(binary.BigEndian.Uint32(b[4:]), maxPayloadBytes))
	if err != nil {
		return r, 0, err
	}
	if binary.BigEndian.Uint32(b) != crc32.ChecksumIEEE(b[4:]) {
		return r, 0, errBadRecord
	}
	r.kind = recordType(b[8])
	entry, err := event.Decode(b[headerBytes:])
	if len(entry.Groups) > 0 {
		r.group = entry.Groups[0]
	}
	return r, len(b), err
}

// readAt returns size bytes from an offset, or errBadRecord if the file ends first.
func readAt(in io.ReaderAt, offset int64, size uint32) ([]byte, error) {
	b := make([]byte, size)
	n, err := in.ReadAt(b, offset)
	switch {
	case n == len(b):
		return b, nil
	case errors.Is(err, io.EOF):
		return nil, errBadRecord
	}
	return nil, err
}

// index adds the next record of the file to the index.
func (f *File) index(r record, size int) {
	switch r.kind {
	case startRecord:
		f.crashes++
	case finishRecord:
		f.crashes = 0
	}
	for _, e := range r.group.Events {
		if key, _, ok := contentOf(r.group, e); ok {
			f.offsets[key] = f.size
		}
		f.apply(e, r.group.At)
	}
	f.size += int64(size)
}

// write appends a record through out and indexes it.
func (f *File) write(out io.WriterAt, r record) error {
	var payload []byte
	if r.kind == groupRecord {
		payload = event.Encode(event.Entry{Groups: []event.Group{r.group}})
	}
	if len(payload) > maxPayloadBytes {
		return errors.New("the envelope is too large")
	}
	// The header is the CRC-32 of the rest (4 bytes), the payload's length (4) and the record type (1).
	b := make([]byte, headerBytes, headerBytes+len(payload))
	b = append(b, payload...)
	b[8] = byte(r.kind)
	binary.BigEndian.PutUint32(b[4:], uint32(len(payload)))
	binary.BigEndian.PutUint32(b, crc32.ChecksumIEEE(b[4:]))
	if _, err := out.WriteAt(b, f.size); err != nil {
		return err
	}
	f.index(r, len(b))
	return nil
}

// appendDurably appends a record and syncs the file.
func (f *File) appendDurably(r record) error {
	out, err := f.fs.OpenReadWrite(f.path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	return errors.Join(f.write(out, r), out.Sync(), out.Close())
}

// rename durably names the file after its message, with a suffix. It can be repeated.
func (f *File) rename(suffix string) error {
	dir := f.fs.PathDir(f.path)
	if path := f.fs.PathJoin(dir, string(f.accepted.ID)+suffix); path != f.path {
		if err := f.fs.Rename(f.path, path); err != nil {
			return err
		}
		f.path = path
	}
	return fileutil.SyncDirFS(f.fs, dir)
}

// removeDurably deletes a file if it exists, and syncs its directory.
func removeDurably(disk vfs.FS, path string) error {
	if err := disk.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return fileutil.SyncDirFS(disk, disk.PathDir(path))
}
