package group

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"quorumta/cluster/group/fetch"
	"quorumta/cluster/group/fold"
	"quorumta/cluster/store"
	"quorumta/cluster/store/snapshot"
	"quorumta/cluster/store/transfer"
)

// manifestReadRate limits how fast the state is read to build a manifest, in bytes per second, to leave disk
// bandwidth for mail.
const manifestReadRate = 128 << 20

// sharedSnapshots implements both sides of a chunked snapshot transfer for one shard.
type sharedSnapshots struct {
	shard     uint16
	state     *store.State
	snapshots *snapshot.Store
	pins      *transfer.Pins
}

var (
	_ fetch.Chunks      = sharedSnapshots{}
	_ fold.MetadataSink = (*fetch.Sink)(nil)
)

// newSharedSnapshots returns the transfer state for a shard. The caller must call Close.
func newSharedSnapshots(shard uint16, state *store.State, snapshots *snapshot.Store) sharedSnapshots {
	return sharedSnapshots{shard, state, snapshots, transfer.NewPins()}
}

// Close unpins every view.
func (s sharedSnapshots) Close() { s.pins.Close() }

// Pin implements fetch.Chunks.
func (s sharedSnapshots) Pin(ctx context.Context, index uint64) ([]byte, int64, error) {
	m, err := s.pins.Pin(ctx, s.shard, index, manifestReadRate, func() transfer.View { return s.state.View() })
	if err != nil {
		return nil, 0, err
	}
	if m.Header.Applied < index {
		s.pins.Release(s.shard, m.ID)
		return nil, 0, fmt.Errorf("the replica of shard %d is inconsistent: its data ends at log entry %d, but its snapshot was taken at entry %d", s.shard, m.Header.Applied, index)
	}
	if m.Size() <= fetch.MaxUnchunked {
		s.pins.Release(s.shard, m.ID) // an open view blocks the reclaimer
	}
	encoded, err := m.Encode()
	return encoded, m.Size(), err
}

// Chunk implements fetch.Chunks.
func (s sharedSnapshots) Chunk(id [16]byte, i int) ([]byte, error) {
	return s.pins.Chunk(s.shard, id, i)
}

// Resume implements fetch.Chunks.
func (s sharedSnapshots) Resume(manifest []byte) (id [16]byte, d fetch.Download, err error) {
	m, err := transfer.Decode(manifest)
	if err != nil {
		return id, nil, err
	}
	fs, path := s.snapshots.Incoming()
	down, err := transfer.Resume(fs, path, m)
	return m.ID, checkedDownload{down}, err
}

// checkedDownload adapts a transfer.Download to fetch.Download by translating its corruption error.
type checkedDownload struct{ *transfer.Download }

// Add implements fetch.Download.
func (d checkedDownload) Add(chunk []byte) error {
	err := d.Download.Add(chunk)
	if errors.Is(err, transfer.ErrBad) {
		return fmt.Errorf("%w: %w", fetch.ErrDamaged, err)
	}
	return err
}

// Take implements fetch.Chunks.
func (s sharedSnapshots) Take(sink raft.SnapshotSink, manifest []byte) error {
	m, err := transfer.Decode(manifest)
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
	return adopter.Take(snapshot.Header{Applied: m.Header.Applied, Lineage: m.Header.Lineage}, m.Size())
}
