package group

import (
	"context"
	"fmt"

	"github.com/hashicorp/raft"

	"quorumta/cluster/store"
	"quorumta/cluster/store/snapshot"
)

// manifestReadRate limits how fast the state is read to build a manifest, in bytes per second, to leave disk
// bandwidth for mail.
const manifestReadRate = 128 << 20

// sharedSnapshots implements both sides of a chunked snapshot transfer for one shard.
type sharedSnapshots struct {
	shard     uint16
	state     *store.State
	snapshots *snapshot.Store
	pins      *snapshot.Pins
}

var (
	_ chunkStore     = sharedSnapshots{}
	_ positionedSink = (*manifestSink)(nil)
)

// newSharedSnapshots returns the transfer state for a shard. The caller must call Close.
func newSharedSnapshots(shard uint16, state *store.State, snapshots *snapshot.Store) sharedSnapshots {
	return sharedSnapshots{shard, state, snapshots, snapshot.NewPins()}
}

// Close unpins every view.
func (s sharedSnapshots) Close() { s.pins.Close() }

// Pin implements chunkStore.
func (s sharedSnapshots) Pin(ctx context.Context, index uint64) ([]byte, int64, error) {
	m, err := s.pins.Pin(ctx, s.shard, index, manifestReadRate, func() snapshot.PinnableView { return s.state.View() })
	if err != nil {
		return nil, 0, err
	}
	if m.Header.Applied < index {
		s.pins.Release(s.shard, m.ID)
		return nil, 0, fmt.Errorf("the replica of shard %d is inconsistent: its data ends at log entry %d, but its snapshot was taken at entry %d",
			s.shard, m.Header.Applied, index)
	}
	if m.Size() <= maxUnchunkedBytes {
		s.pins.Release(s.shard, m.ID) // an open view blocks the reclaimer
	}
	encoded, err := m.Encode()
	return encoded, m.Size(), err
}

// Chunk implements chunkStore.
func (s sharedSnapshots) Chunk(id [16]byte, i int) ([]byte, error) {
	return s.pins.Chunk(s.shard, id, i)
}

// Resume implements chunkStore.
func (s sharedSnapshots) Resume(manifest []byte) (id [16]byte, d chunkDownload, err error) {
	m, err := snapshot.DecodeManifest(manifest)
	if err != nil {
		return id, nil, err
	}
	fs, path := s.snapshots.DownloadFile()
	download, err := snapshot.ResumeDownload(fs, path, m)
	return m.ID, download, err
}

// Adopt implements chunkStore.
func (s sharedSnapshots) Adopt(sink raft.SnapshotSink, manifest []byte) error {
	m, err := snapshot.DecodeManifest(manifest)
	if err != nil {
		return err
	}
	adopter, ok := sink.(*snapshot.Sink)
	if !ok {
		return fmt.Errorf("internal error: a downloaded snapshot cannot be stored in a destination of type %T", sink)
	}
	if err := s.state.CheckOrigin(m.Header); err != nil {
		return fmt.Errorf("cannot install the downloaded snapshot: %w", err)
	}
	return adopter.AdoptDownload(snapshot.StreamPosition{Applied: m.Header.Applied, StateID: m.Header.StateID}, m.Size())
}
