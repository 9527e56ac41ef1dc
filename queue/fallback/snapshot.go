package fallback

import (
	"encoding/json"
	"errors"
	"io/fs"
	"slices"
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

// snapshot is what a node must know about the cluster after a restart without a quorum. Its replicas do not suffice,
// because they lose their latest changes in a crash, and apply the log again only under a leader.
type snapshot struct {
	LastContact time.Time     `json:"contact"`
	Entries     []state.Entry `json:"notes"`
}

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
		q.o.Log.Warn("cannot read the saved suspensions; the fallback queue sends nothing until this node has reached a quorum", "error", err)
		return
	}
	q.savedSnapshot = &s
	q.lastContact.Store(&s.LastContact)
	q.o.Cluster.RestoreEntries(s.Entries)
}

// updateSnapshot records any contact with a quorum, and keeps the snapshot file current or absent.
func (q *Queue) updateSnapshot() {
	if !q.o.Enabled() {
		q.removeSnapshot()
		return
	}
	if q.o.HasQuorum() && q.o.Cluster.EntriesLoaded() {
		q.lastContact.Store(new(q.o.Cluster.Now()))
	}
	contact := q.lastContact.Load()
	if contact == nil {
		return
	}
	s := &snapshot{LastContact: *contact}
	for _, prefix := range q.o.EntryPrefixes {
		s.Entries = append(s.Entries, q.o.Cluster.ListEntries(prefix)...)
	}
	sameEntries := q.savedSnapshot != nil && slices.Equal(s.Entries, q.savedSnapshot.Entries)
	if sameEntries && s.LastContact.Sub(q.savedSnapshot.LastContact).Abs() < contactPrecision {
		return
	}
	if !q.trySaveSnapshot(s) && !sameEntries {
		q.removeSnapshot()
	}
}

// trySaveSnapshot saves s, unless that has failed recently, and reports whether it did.
func (q *Queue) trySaveSnapshot(s *snapshot) bool {
	if time.Now().Before(q.saveAfter) {
		return false
	}
	if err := q.writeSnapshot(s); err != nil {
		q.o.Log.Warn("cannot save the suspensions; after a restart without a quorum, the fallback queue may not send mail", "error", err)
		q.saveAfter = time.Now().Add(maxRetryDelay)
		return false
	}
	q.savedSnapshot = s
	return true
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
