package group

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/cluster/store/snapshot"
)

// maxUnchunkedBytes is the size of the largest snapshot that Raft sends itself, in bytes.
const maxUnchunkedBytes = 1 << 20

// openFailurePause is the pause after a snapshot could not be opened.
const openFailurePause = 50 * time.Millisecond

// manifestSnapshotStore is the snapshot store given to Raft. It substitutes manifests for large snapshots.
type manifestSnapshotStore struct {
	snapshotStore
	agent *snapshotAgent
}

// manifestReader is what Raft reads in place of a snapshot that the follower will fetch.
type manifestReader struct {
	*bytes.Reader
	manifest []byte
	size     int64  // the size of the snapshot's data
	release  func() // ends the retention of the log after the snapshot
}

// Close implements io.Closer.
func (m *manifestReader) Close() error {
	m.release()
	return nil
}

// Open implements raft.SnapshotStore. It pauses before returning an error, because during a leadership
// transfer to a follower that needs the snapshot, Raft retries immediately and logs each failure.
func (s manifestSnapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, r, err := s.open(id)
	if err != nil {
		time.Sleep(openFailurePause)
	}
	return meta, r, err
}

// open returns a snapshot's manifest. It returns the full data instead if the snapshot is small, or if it was
// received and still has its data, which Raft must restore.
func (s manifestSnapshotStore) open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if s.HasData(id) {
		meta, r, err := s.openStream(id)
		if err != nil {
			s.agent.o.OnOpenFailed()
		}
		return meta, r, err
	}
	meta, err := s.newest(id)
	if err != nil {
		return nil, nil, err
	}
	release := s.agent.holdLog(meta.Index)
	// Compaction stores a newer snapshot before it deletes entries. So either it sees the hold, or this fails.
	if _, err := s.newest(id); err != nil {
		release()
		return nil, nil, err
	}
	manifest, size, err := s.agent.o.Chunks.Pin(s.agent.ctx, meta.Index)
	if err != nil {
		release()
		return nil, nil, err
	}
	if size <= maxUnchunkedBytes {
		release() // cheap to send again
		return s.openStream(id)
	}
	meta.Size = int64(len(manifest))
	return meta, &manifestReader{bytes.NewReader(manifest), manifest, size, release}, nil
}

// newest returns the metadata of the newest snapshot. It fails unless that snapshot has the given ID.
func (s manifestSnapshotStore) newest(id string) (*raft.SnapshotMeta, error) {
	labels, err := s.List()
	if err != nil {
		return nil, fmt.Errorf("list the snapshots of shard %d: %w", s.agent.o.Shard, err)
	}
	if len(labels) == 0 || labels[0].ID != id {
		return nil, fmt.Errorf("shard %d has no snapshot %s", s.agent.o.Shard, id)
	}
	return labels[0], nil
}

// openStream opens a snapshot's full data as a stream.
func (s manifestSnapshotStore) openStream(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, r, err := s.snapshotStore.Open(id)
	if err != nil {
		return nil, nil, err
	}
	return meta, onceCloser{r, sync.OnceValue(r.Close)}, nil
}

// onceCloser is a snapshot stream that may be closed twice: by the transport as soon as it is no longer
// needed, and by Raft.
type onceCloser struct {
	io.Reader
	close func() error
}

// Close implements io.Closer.
func (o onceCloser) Close() error { return o.close() }

// Create implements raft.SnapshotStore. The result is a *manifestSink.
func (s manifestSnapshotStore) Create(
	version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64, trans raft.Transport,
) (raft.SnapshotSink, error) {
	sink, err := s.snapshotStore.Create(version, index, term, configuration, configurationIndex, trans)
	if err != nil {
		return nil, err
	}
	return &manifestSink{SnapshotSink: sink, index: index, term: term, agent: s.agent}, nil
}

// manifestSink is a snapshot sink that exposes its index and term, and accepts a manifest in place of a downloaded
// snapshot.
type manifestSink struct {
	raft.SnapshotSink
	index, term uint64

	agent    *snapshotAgent
	head     []byte // buffers the input while it may be a manifest
	isStream bool   // the input is a full snapshot stream
}

// LastIncluded returns the index and term of the snapshot's last entry.
func (s *manifestSink) LastIncluded() (index, term uint64) { return s.index, s.term }

// Write implements raft.SnapshotSink. It fails if the replica must reject the snapshot. The first bytes show whether the
// data is a manifest, which is buffered until Close, or a stream, which is passed on.
func (s *manifestSink) Write(b []byte) (int, error) {
	if s.isStream {
		return s.SnapshotSink.Write(b)
	}
	// Only received snapshots have data. This runs in Raft's main loop, so no append can intervene.
	if s.agent.o.MustReject(s.index, s.term) {
		return 0, fmt.Errorf("this replica rejected the snapshot (log entry %d, Raft term %d): either it already has that data or its disk is too full", s.index, s.term)
	}
	s.head = append(s.head, b...)
	switch {
	case len(s.head) < 4: // too short to identify
	case len(s.head) > maxManifestBytes:
		return 0, errors.New("the snapshot's manifest (list of chunks) exceeds the size limit")
	case !snapshot.IsManifest(s.head):
		s.isStream = true
		if _, err := s.SnapshotSink.Write(s.head); err != nil {
			return 0, err
		}
		s.head = nil
	}
	return len(b), nil
}

// Close implements raft.SnapshotSink. If the sink has received a manifest, it first adopts the downloaded snapshot.
func (s *manifestSink) Close() error {
	if len(s.head) > 0 {
		if err := s.adoptDownload(); err != nil {
			return errors.Join(err, s.Cancel())
		}
	}
	// This comes last, because a replica that is recorded as started but holds nothing is treated as damaged.
	if err := s.agent.o.BeforeStore(); err != nil {
		return errors.Join(fmt.Errorf("cannot mark the new replica as initialized on disk: %w", err), s.Cancel())
	}
	return s.SnapshotSink.Close()
}

// adoptDownload makes the completed download the data of this snapshot.
func (s *manifestSink) adoptDownload() error {
	return s.agent.o.Fetcher.installDownload(s.head, func() error { return s.agent.o.Chunks.Adopt(s.SnapshotSink, s.head) })
}
