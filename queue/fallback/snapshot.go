package fallback

import (
	"encoding/json"
	"errors"
	"io/fs"
	"time"

	"quorumta/internal/fileutil"
	"quorumta/queue/state"
)

const (
	snapshotName = "cluster.json"
	// maxStaleness is how long a node acts on what it knows without reaching a quorum.
	maxStaleness = 72 * time.Hour
	// contactPrecision is how far the saved time of the last contact may lag.
	contactPrecision = 10 * time.Minute
)

// snapshot says when a node last reached a quorum. The file exists only while the node has saved the decisions that it
// knew then (PROTOCOL 72).
type snapshot struct {
	LastContact time.Time `json:"last_contact"`
	// Earlier versions saved the decisions in this file. They must not mistake a file without them for one of theirs,
	// so the time has another key.
	LegacyContact time.Time     `json:"contact,omitzero"`
	LegacyEntries []state.Entry `json:"notes,omitempty"`
}

// isLegacy reports whether s, which may be nil, was saved by an earlier version.
func (s *snapshot) isLegacy() bool { return s != nil && !s.LegacyContact.IsZero() }

// snapshotPath returns the path of the snapshot file.
func (q *Queue) snapshotPath() string { return q.o.FS.PathJoin(q.dir, snapshotName) }

// loadSnapshot restores what an earlier process has saved.
func (q *Queue) loadSnapshot() {
	var s snapshot
	in, err := q.o.FS.Open(q.snapshotPath())
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	if err == nil {
		err = errors.Join(json.NewDecoder(in).Decode(&s), in.Close())
	}
	if err != nil {
		q.o.Log.Warn("cannot read the time of the last contact with a quorum; the fallback queue sends nothing until this node has reached a quorum", "error", err)
		return
	}
	q.savedSnapshot = &s
	switch {
	case s.isLegacy():
		q.lastContact.Store(&s.LegacyContact)
		q.o.Cluster.RestoreEntries(s.LegacyEntries)
	case q.o.Cluster.EntriesSaved():
		q.lastContact.Store(&s.LastContact)
	}
}

// updateSnapshot records any contact with a quorum, and keeps the snapshot file current or absent.
func (q *Queue) updateSnapshot() {
	if q.o.HasQuorum() && q.o.Cluster.EntriesLoaded() {
		q.lastContact.Store(new(q.o.Cluster.Now()))
	}
	contact := q.lastContact.Load()
	saved := q.savedSnapshot
	switch {
	case contact == nil, saved.isLegacy() && !q.o.Cluster.EntriesLoaded():
	case !q.o.Cluster.EntriesSaved():
		q.removeSnapshot()
	case saved == nil, contact.Sub(saved.LastContact).Abs() >= contactPrecision:
		q.trySaveSnapshot(&snapshot{LastContact: *contact})
	}
}

// trySaveSnapshot saves s, unless that has failed recently.
func (q *Queue) trySaveSnapshot(s *snapshot) {
	if time.Now().Before(q.saveAfter) {
		return
	}
	if err := q.writeSnapshot(s); err != nil {
		q.o.Log.Warn("cannot save the time of the last contact with a quorum; after a restart without one, the fallback queue may not send mail", "error", err)
		q.saveAfter = time.Now().Add(maxRetryDelay)
		return
	}
	q.savedSnapshot = s
}

// writeSnapshot durably replaces the snapshot file.
func (q *Queue) writeSnapshot(s *snapshot) error {
	path := q.snapshotPath()
	out, err := q.createFile(path + unfinishedSuffix)
	if err != nil {
		return err
	}
	if err := errors.Join(json.NewEncoder(out).Encode(s), out.Sync(), out.Close()); err != nil {
		return err
	}
	return errors.Join(q.o.FS.Rename(path+unfinishedSuffix, path), fileutil.SyncDirFS(q.o.FS, q.dir))
}

// removeSnapshot deletes the snapshot file. After a failure, the next call tries again.
func (q *Queue) removeSnapshot() {
	if q.savedSnapshot != nil && removeDurably(q.o.FS, q.snapshotPath()) == nil {
		q.savedSnapshot = nil
	}
}
