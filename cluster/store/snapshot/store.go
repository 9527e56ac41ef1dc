package snapshot

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
)

var (
	// ErrStateIDMismatch means that the state and its snapshot come from different histories of the shard. Delete the
	// replica's data and let it rejoin as new.
	ErrStateIDMismatch = errors.New("the shard's data and its snapshot come from different backups; run quorumta cluster rejoin")
	// ErrBehind means that a received stream's applied index is lower than its metadata's.
	ErrBehind = errors.New("the snapshot is incomplete")
)

// State is the part of store.State that snapshots need.
type State interface {
	Applied() (index, term uint64)
	Durable() uint64
	Restoring() bool
	StateID() [16]byte
}

// Stream is an open snapshot stream with its header and size.
type Stream struct {
	io.ReadCloser
	StreamPosition
	Size int64 // bytes
}

// StreamPosition holds the fields of a stream header that this package needs.
type StreamPosition struct {
	Applied uint64
	StateID [16]byte
}

// Options configures a Store. Every field is required.
type Options struct {
	Shard uint16
	State State
	// OpenLiveStream returns a stream of the current state.
	OpenLiveStream func() (Stream, error)
	// Verify reads a whole stream. It fails if the stream is damaged or of another shard.
	Verify func(io.Reader) (StreamPosition, error)
	FS     vfs.FS
	// Path is the directory of the shard's snapshots.
	Path string
	Log  *slog.Logger
	// Fail is called with the error of a failed write. Its result is returned to the caller.
	Fail func(error) error
}

// Store is one shard's raft.SnapshotStore, and keeps only the newest snapshot. A local snapshot is metadata-only
// without data, since the state itself is durable up to it. A snapshot received from another member keeps its
// data until it has been restored.
type Store struct {
	o  Options
	mu sync.Mutex // held while dir is changed, including its syncs

	dir *snapshotDir
}

var _ raft.SnapshotStore = (*Store)(nil)

// OpenStore opens the snapshot directory and cleans up after a crash.
func OpenStore(o Options) (*Store, error) {
	dir, err := openDir(o.FS, o.Path)
	if err != nil {
		return nil, err
	}
	return &Store{o: o, dir: dir}, nil
}

// Resume reconciles the newest snapshot with the state after a restart, and reports whether there is one. It
// fails with ErrStateIDMismatch if the state does not match a metadata-only snapshot.
func (s *Store) Resume() (resumed bool, err error) {
	metadata := s.dir.Newest()
	switch {
	case metadata == nil:
		return false, nil
	case s.awaitsRestore(metadata):
		return true, nil
	case metadata.Kind == KindReceived: // restored, but the node crashed before calling MarkRestored
		return true, s.MarkRestored(metadata.ID())
	case !s.o.State.Restoring() && s.o.State.StateID() != metadata.StateID:
		return true, ErrStateIDMismatch
	}
	return true, nil
}

// Bootstrap creates the initial marker for a shard whose state came from a backup.
func (s *Store) Bootstrap(index, term uint64, members raft.Configuration, stateID [16]byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.saveMetadataLocked(&Metadata{
		Seq:         s.dir.NextSeq(),
		Kind:        KindMetadataOnly,
		Version:     raft.SnapshotVersionMax,
		Index:       index,
		Term:        term,
		Config:      members.Clone(),
		ConfigIndex: index,
		StateID:     stateID,
	})
}

// awaitsRestore reports whether metadata is a received snapshot that has not been restored into the state.
func (s *Store) awaitsRestore(metadata *Metadata) bool {
	if metadata.Kind != KindReceived {
		return false
	}
	applied, _ := s.o.State.Applied()
	return s.o.State.Restoring() || metadata.Index > applied || s.o.State.StateID() != metadata.StateID
}

// Create implements raft.SnapshotStore. If nothing is written to the sink, Close creates a metadata-only snapshot, for which
// the state must be durable: call RaiseApplied and FlushState first. Otherwise it creates a received snapshot,
// whose stream is verified as it is written.
func (s *Store) Create(
	version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64, trans raft.Transport,
) (raft.SnapshotSink, error) {
	if version != 1 {
		return nil, fmt.Errorf("cannot create a snapshot: Raft snapshot version %d is not supported", version)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return &Sink{snapshots: s, metadata: &Metadata{
		Seq:         s.dir.NextSeq(),
		Kind:        KindMetadataOnly,
		Version:     version,
		Index:       index,
		Term:        term,
		Config:      configuration.Clone(),
		ConfigIndex: configurationIndex,
	}}, nil
}

// List implements raft.SnapshotStore. It returns only the newest snapshot, if any. A marker's size is reported
// only by Open.
func (s *Store) List() ([]*raft.SnapshotMeta, error) {
	metadata := s.dir.Newest()
	if metadata == nil {
		return nil, nil
	}
	return []*raft.SnapshotMeta{metadata.Meta()}, nil
}

// Open implements raft.SnapshotStore. For a metadata-only snapshot it streams the current state, which may be newer than the
// metadata; replay skips entries at or below the applied index (PROTOCOL 5). The size is exact. The reader must
// be closed, because it keeps deleted data on disk.
func (s *Store) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	metadata := s.dir.Newest()
	if metadata == nil || metadata.ID() != id {
		return nil, nil, fmt.Errorf("shard %d has no snapshot %s", s.o.Shard, id)
	}
	meta := metadata.Meta()
	if metadata.Kind == KindReceived {
		f, err := s.dir.OpenData(id)
		if err != nil {
			return nil, nil, fmt.Errorf("cannot open the snapshot: %w", err)
		}
		return meta, f, nil
	}
	now, err := s.o.OpenLiveStream()
	if err != nil {
		return nil, nil, fmt.Errorf("cannot open the snapshot: %w", err)
	}
	if now.Applied < metadata.Index {
		err := fmt.Errorf("the replica of shard %d is inconsistent: its data ends at log entry %d, but its snapshot was taken at entry %d", s.o.Shard, now.Applied, metadata.Index)
		return nil, nil, errors.Join(err, now.Close())
	}
	meta.Size = now.Size
	return meta, now, nil
}

// DownloadFile returns the file to which a snapshot is downloaded before it is installed (see Download).
// The file survives a restart.
func (s *Store) DownloadFile() (vfs.FS, string) { return s.o.FS, s.dir.DownloadPath() }

// PendingRestore returns the newest snapshot if it was received and still has to be restored, because the state is
// behind it, has another state ID, or had its restore interrupted.
func (s *Store) PendingRestore() (id string, index, term uint64, ok bool) {
	metadata := s.dir.Newest()
	if metadata == nil || !s.awaitsRestore(metadata) {
		return "", 0, 0, false
	}
	return metadata.ID(), metadata.Index, metadata.Term, true
}

// HasData reports whether id is the newest snapshot and still has its received data. It can then be restored
// regardless of the state's applied index, as when a leader missed the response and sends it again.
func (s *Store) HasData(id string) bool {
	metadata := s.dir.Newest()
	return metadata != nil && metadata.ID() == id && metadata.Kind == KindReceived
}

// MarkRestored converts a received snapshot that the state now durably contains into a metadata-only snapshot, and deletes its
// data.
func (s *Store) MarkRestored(id string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	metadata := s.dir.Newest()
	switch {
	case metadata == nil || metadata.ID() != id:
		return fmt.Errorf("shard %d has no snapshot %s", s.o.Shard, id)
	case metadata.Kind == KindMetadataOnly:
		return nil
	case s.awaitsRestore(metadata) || s.o.State.Durable() < metadata.Index:
		return fmt.Errorf("shard %d: cannot delete snapshot %s before it has been fully restored", s.o.Shard, id)
	}
	m := *metadata
	m.Kind = KindMetadataOnly
	m.Size = 0
	return s.saveMetadataLocked(&m)
}

// LastIncluded returns the index and term of the newest snapshot, or zeros if there is none.
func (s *Store) LastIncluded() (index, term uint64) {
	metadata := s.dir.Newest()
	if metadata == nil {
		return 0, 0
	}
	return metadata.Index, metadata.Term
}

// saveMetadata durably makes metadata the newest snapshot. It ignores a metadata-only snapshot if the newest snapshot
// has a higher index or awaits restore, which happens when one is received while the metadata-only one is being
// created.
func (s *Store) saveMetadata(metadata *Metadata) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.dir.Newest()
	if old != nil && metadata.Kind == KindMetadataOnly && (old.Index > metadata.Index || s.awaitsRestore(old)) {
		return nil
	}
	return s.saveMetadataLocked(metadata)
}

// saveMetadataLocked durably makes metadata the newest snapshot. A failure to delete the old snapshot is only logged.
func (s *Store) saveMetadataLocked(metadata *Metadata) error {
	cleanupErr, err := s.dir.Save(metadata)
	if err != nil {
		return s.o.Fail(err)
	}
	if cleanupErr != nil {
		s.o.Log.Warn("failed to remove an old snapshot; it will be removed at the next start", "shard", s.o.Shard, "err", cleanupErr)
	}
	return nil
}
