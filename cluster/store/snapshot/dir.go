package snapshot

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster/store/filesystem"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// snapshotDir is one shard's snapshot directory. It is not safe for concurrent use, except for Newest, OpenData,
// Incoming, DownloadSize, AdoptDownload and the result of Receive.
type snapshotDir struct {
	fs     vfs.FS
	path   string
	seq    uint64
	newest atomic.Pointer[Metadata] // nil: none
}

// incomingName is the file to which a snapshot is downloaded.
const incomingName = "incoming"

// openDir opens or creates the directory. It removes everything but the newest snapshot and a partial
// download, which cleans up replaced snapshots and crash leftovers.
func openDir(fs vfs.FS, path string) (*snapshotDir, error) {
	d := &snapshotDir{fs: fs, path: path}
	if err := fs.MkdirAll(path, 0o700); err != nil {
		return nil, err
	}
	if err := errors.Join(filesystem.SyncDir(fs, fs.PathDir(path)), d.load()); err != nil {
		return nil, err
	}
	return d, nil
}

// RemoveDir durably deletes a shard's snapshot directory.
func RemoveDir(fs vfs.FS, path string) error {
	if err := fs.RemoveAll(path); err != nil {
		return fmt.Errorf("cannot remove the snapshots: %w", err)
	}
	return filesystem.SyncDir(fs, fs.PathDir(path))
}

// load reads the newest metadata and deletes all other files, except its data and a partial download.
func (d *snapshotDir) load() error {
	names, err := d.fs.List(d.path)
	if err != nil {
		return err
	}
	id := ""
	for _, name := range names {
		if other, ok := strings.CutSuffix(name, metadataSuffix); ok {
			id = max(id, other) // IDs start with the sequence number
		}
	}
	keep := map[string]bool{incomingName: true}
	if id != "" {
		newest, err := d.readMetadata(id)
		if err != nil {
			return fmt.Errorf("%s: %w", d.file(id+metadataSuffix), err)
		}
		d.newest.Store(newest)
		d.seq = newest.Seq
		keep[id+metadataSuffix] = true
		keep[id+dataSuffix] = newest.Kind == KindReceived
	}
	for _, name := range names {
		if keep[name] {
			continue
		}
		if err := d.fs.Remove(d.file(name)); err != nil {
			return err
		}
	}
	return nil
}

// file returns the path of a file in the directory.
func (d *snapshotDir) file(name string) string { return d.fs.PathJoin(d.path, name) }

// readMetadata reads the metadata with the given ID and checks that it matches its file name.
func (d *snapshotDir) readMetadata(id string) (*Metadata, error) {
	f, err := d.fs.Open(d.file(id + metadataSuffix))
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(f)
	err = errors.Join(err, f.Close())
	if err != nil {
		return nil, err
	}
	metadata, err := decodeMetadata(b)
	if err != nil {
		return nil, err
	}
	hex, _, _ := strings.Cut(id, "-")
	metadata.Seq, err = strconv.ParseUint(hex, 16, 64)
	if err != nil || metadata.ID() != id {
		return nil, fmt.Errorf("%w: its content does not match its file name", ErrMetadataDamaged)
	}
	return metadata, nil
}

// Newest returns the newest metadata, or nil. The caller must not modify it. It does not block while a metadata file is
// being written.
func (d *snapshotDir) Newest() *Metadata { return d.newest.Load() }

// NextSeq returns the sequence number for a new snapshot.
func (d *snapshotDir) NextSeq() uint64 {
	d.seq++
	return d.seq
}

// Save durably makes metadata the newest snapshot and then deletes the previous snapshot. cleanupErr is any error from that
// deletion, which openDir will repeat.
func (d *snapshotDir) Save(metadata *Metadata) (cleanupErr, err error) {
	if err := d.writeMetadata(metadata); err != nil {
		return nil, fmt.Errorf("cannot write the snapshot metadata: %w", err)
	}
	old := d.newest.Swap(metadata)
	if old == nil {
		return nil, nil
	}
	if old.ID() != metadata.ID() {
		cleanupErr = d.fs.Remove(d.file(old.ID() + metadataSuffix))
	}
	if old.Kind == KindReceived {
		cleanupErr = errors.Join(cleanupErr, d.fs.Remove(d.file(old.ID()+dataSuffix)))
	}
	return cleanupErr, nil
}

// writeMetadata atomically and durably writes a metadata file.
func (d *snapshotDir) writeMetadata(metadata *Metadata) error {
	path := d.file(metadata.ID() + metadataSuffix)
	f, err := d.fs.Create(path+tempSuffix, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.Write(metadata.encode())
	if err == nil {
		err = f.Sync()
	}
	err = errors.Join(err, f.Close())
	if err != nil {
		return err
	}
	if err := d.fs.Rename(path+tempSuffix, path); err != nil {
		return err
	}
	return filesystem.SyncDir(d.fs, d.path)
}

// DownloadPath returns the path of the download file.
func (d *snapshotDir) DownloadPath() string { return d.file(incomingName) }

// DownloadSize returns the size of the download file, or 0 if there is none.
func (d *snapshotDir) DownloadSize() int64 {
	info, err := d.fs.Stat(d.DownloadPath())
	if err != nil {
		return 0
	}
	return info.Size()
}

// AdoptDownload durably renames the download file, which must be synced, to the data file of snapshot id. An error
// means that the disk cannot be trusted.
func (d *snapshotDir) AdoptDownload(id string) error {
	if err := d.fs.Rename(d.DownloadPath(), d.file(id+dataSuffix)); err != nil {
		return fmt.Errorf("cannot move the downloaded snapshot into place: %w", err)
	}
	return filesystem.SyncDir(d.fs, d.path)
}

// dataFile is a received stream with its path, for error messages.
type dataFile struct {
	io.ReadCloser
	path string
}

// Name returns the path of the file.
func (d dataFile) Name() string { return d.path }

// OpenData opens the data of a received snapshot.
func (d *snapshotDir) OpenData(id string) (dataFile, error) {
	path := d.file(id + dataSuffix)
	f, err := d.fs.Open(path, vfs.SequentialReadsOption)
	return dataFile{f, path}, err
}
