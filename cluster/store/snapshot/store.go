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
	// ErrLineage: the state and its snapshot come from different histories of
	// the shard. Remove the replica's data and let it rejoin as new.
	ErrLineage = errors.New("the state and its snapshot come from different backups; let the replica rejoin as new")
	// ErrBehind: a received stream has applied less than its label says.
	ErrBehind = errors.New("the snapshot data is older than its metadata")
)

// State is the state that snapshots are of, as the store's State has it.
type State interface {
	Applied() (index, term uint64)
	Durable() uint64
	Restoring() bool
	Lineage() [16]byte
}

// Stream is a state as it travels.
type Stream struct {
	io.ReadCloser
	Header
	Size int64 // bytes
}

// Header is what a stream says of its state.
type Header struct {
	Applied uint64
	Lineage [16]byte
}

// Options says what snapshots are of; every field is needed.
type Options struct {
	Shard uint16
	State State
	// Live is the state as it is now.
	Live func() (Stream, error)
	// Verify reads a stream to its end. It fails if it is not whole, or not of this shard.
	Verify func(io.Reader) (Header, error)
	FS     vfs.FS
	// Path is the directory of the shard's snapshots.
	Path string
	Log  *slog.Logger
	// Fail is told of a write that has failed; what it returns is passed on.
	Fail func(error) error
}

// Store is one shard's raft.SnapshotStore, of two kinds: a marker is local
// and has no data, since the state itself is durable up to it; a received one
// came from another member and keeps its data until it is restored. Only the
// newest is kept.
type Store struct {
	o  Options
	mu sync.Mutex // is held by who changes dir, over its syncs

	dir *dir
}

var _ raft.SnapshotStore = (*Store)(nil)

// New opens the snapshots and removes what a crash has left half-done.
func New(o Options) (*Store, error) {
	dir, err := openDir(o.FS, o.Path)
	if err != nil {
		return nil, err
	}
	return &Store{o: o, dir: dir}, nil
}

// Resume goes on after a restart. It reports whether there is a snapshot, and fails with
// ErrLineage when the state is not the one that a marker speaks of.
func (s *Store) Resume() (some bool, err error) {
	l := s.dir.Newest()
	switch {
	case l == nil:
		return false, nil
	case s.pending(l):
		return true, nil
	case l.Kind == Received: // restored, but the crash came before Restored
		return true, s.Restored(l.ID())
	case !s.o.State.Restoring() && s.o.State.Lineage() != l.Lineage:
		return true, ErrLineage
	}
	return true, nil
}

// Found makes the first snapshot of a shard whose state came from a backup.
func (s *Store) Found(index, term uint64, members raft.Configuration, lineage [16]byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.keepLocked(&Label{
		Seq:         s.dir.Next(),
		Kind:        Marker,
		Version:     raft.SnapshotVersionMax,
		Index:       index,
		Term:        term,
		Config:      members.Clone(),
		ConfigIndex: index,
		Lineage:     lineage,
	})
}

// pending reports whether the label is of a received snapshot that the state
// does not have yet.
func (s *Store) pending(l *Label) bool {
	if l.Kind != Received {
		return false
	}
	applied, _ := s.o.State.Applied()
	return s.o.State.Restoring() || l.Index > applied || s.o.State.Lineage() != l.Lineage
}

// Create implements raft.SnapshotStore. The sink becomes a marker if nothing is
// written to it before Close, which the state must be durable for: RaiseApplied
// and FlushState come first. Otherwise it becomes a received snapshot, whose
// stream is verified while it is written.
func (s *Store) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	if version != 1 {
		return nil, fmt.Errorf("unsupported snapshot version %d", version)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return &sink{snapshots: s, label: &Label{
		Seq:         s.dir.Next(),
		Kind:        Marker,
		Version:     version,
		Index:       index,
		Term:        term,
		Config:      configuration.Clone(),
		ConfigIndex: configurationIndex,
	}}, nil
}

// List implements raft.SnapshotStore: the newest, if there is one. The size of
// a marker is known only to Open.
func (s *Store) List() ([]*raft.SnapshotMeta, error) {
	l := s.dir.Newest()
	if l == nil {
		return nil, nil
	}
	return []*raft.SnapshotMeta{l.Meta()}, nil
}

// Open implements raft.SnapshotStore. For a marker it streams the state as it
// is now, which may be newer than the label: replay skips what is at or below
// applied (PROTOCOL 5). The size is exact. The reader must be closed; it pins
// what the state deletes meanwhile.
func (s *Store) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	l := s.dir.Newest()
	if l == nil || l.ID() != id {
		return nil, nil, fmt.Errorf("shard %d has no snapshot %s", s.o.Shard, id)
	}
	meta := l.Meta()
	if l.Kind == Received {
		f, err := s.dir.OpenData(id)
		if err != nil {
			return nil, nil, fmt.Errorf("open snapshot: %w", err)
		}
		return meta, f, nil
	}
	now, err := s.o.Live()
	if err != nil {
		return nil, nil, fmt.Errorf("open snapshot: %w", err)
	}
	if now.Applied < l.Index {
		err := fmt.Errorf("the state of shard %d has applied %d, which is behind its snapshot at %d", s.o.Shard, now.Applied, l.Index)
		return nil, nil, errors.Join(err, now.Close())
	}
	meta.Size = now.Size
	return meta, now, nil
}

// Incoming is where a snapshot is fetched to before it is installed (package
// transfer). What is there outlives a restart.
func (s *Store) Incoming() (vfs.FS, string) { return s.o.FS, s.dir.Incoming() }

// Received is the newest received snapshot that was not restored yet, if its
// label is above what the state has applied or a restore was cut off.
func (s *Store) Received() (id string, index, term uint64, ok bool) {
	l := s.dir.Newest()
	if l == nil || !s.pending(l) {
		return "", 0, 0, false
	}
	return l.ID(), l.Index, l.Term, true
}

// HasData reports whether the newest snapshot is the named one and was
// received, and its data are still here: it may be restored, whatever the state
// has applied. A leader that missed the answer sends it once more.
func (s *Store) HasData(id string) bool {
	l := s.dir.Newest()
	return l != nil && l.ID() == id && l.Kind == Received
}

// Restored says that a received snapshot is in the state: it becomes a marker,
// and its data goes.
func (s *Store) Restored(id string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.dir.Newest()
	switch {
	case l == nil || l.ID() != id:
		return fmt.Errorf("shard %d has no snapshot %s", s.o.Shard, id)
	case l.Kind == Marker:
		return nil
	case s.pending(l) || s.o.State.Durable() < l.Index:
		return fmt.Errorf("shard %d: snapshot %s has not been restored", s.o.Shard, id)
	}
	m := *l
	m.Kind, m.Size = Marker, 0
	return s.keepLocked(&m)
}

// Label is index and term of the newest snapshot; zeros if there is none.
func (s *Store) Label() (index, term uint64) {
	l := s.dir.Newest()
	if l == nil {
		return 0, 0
	}
	return l.Index, l.Term
}

// keep makes the label the newest, durably. A marker behind the newest label
// says nothing new: a snapshot was received while it was made.
func (s *Store) keep(l *Label) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.dir.Newest()
	if old != nil && l.Kind == Marker && (old.Index > l.Index || s.pending(old)) {
		return nil
	}
	return s.keepLocked(l)
}

func (s *Store) keepLocked(l *Label) error {
	left, err := s.dir.Keep(l)
	if err != nil {
		return s.o.Fail(err)
	}
	if left != nil {
		s.o.Log.Warn("failed to remove an old snapshot; it will be removed at the next start", "shard", s.o.Shard, "err", left)
	}
	return nil
}
