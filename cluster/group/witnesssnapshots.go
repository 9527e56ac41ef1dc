package group

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/cluster/store/snapshot"
)

// errWitnessHasNoState is returned when a snapshot is requested from a witness. It must come from another
// replica.
var errWitnessHasNoState = errors.New("a witness holds no queue, so it cannot send a snapshot to another replica; start a node that has an up-to-date replica")

const (
	// maxHeaderBytes exceeds the size of any snapshot stream header.
	maxHeaderBytes = 70 << 10
	// pinFailureDelay delays a witness's failure to provide a snapshot, because Raft retries immediately.
	pinFailureDelay = time.Second
)

// refuseSnapshotSend keeps a witness from sending its metadata-only snapshot. A replica that restored it would
// replace all its mail with an empty state.
func refuseSnapshotSend(raft.ServerID, *raft.InstallSnapshotRequest, io.Reader) (io.Reader, error) {
	return nil, errWitnessHasNoState
}

// metadataSnapshots is a witness's snapshot store. It keeps only the metadata of received snapshots.
type metadataSnapshots struct{ *snapshot.Store }

var (
	_ snapshotStore = metadataSnapshots{}
	_ chunkStore    = noChunks{}
)

// Create implements raft.SnapshotStore.
func (s metadataSnapshots) Create(
	version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64, trans raft.Transport,
) (raft.SnapshotSink, error) {
	to, err := s.Store.Create(version, index, term, configuration, configurationIndex, trans)
	if err != nil {
		return nil, err
	}
	return &metadataSink{SnapshotSink: to}, nil
}

// metadataSink stores the header of the snapshot stream written to it and discards the rest. If nothing is
// written, it creates an ordinary local snapshot.
type metadataSink struct {
	raft.SnapshotSink
	head         []byte // buffers the input until the header is complete
	headerStored bool
}

// Write implements raft.SnapshotSink.
func (s *metadataSink) Write(b []byte) (int, error) {
	if s.headerStored {
		return len(b), nil
	}
	s.head = append(s.head, b...)
	h, err := snapshot.NewReader(bytes.NewReader(s.head)).Header()
	switch {
	case err == nil:
		s.head = nil
		s.headerStored = true
		return len(b), writeMetadataOnly(s.SnapshotSink, h)
	case len(s.head) > maxHeaderBytes:
		return 0, fmt.Errorf("cannot read the header of a snapshot: %w", err)
	}
	return len(b), nil // the header is still incomplete
}

// Close implements raft.SnapshotSink.
func (s *metadataSink) Close() error {
	if len(s.head) > 0 {
		return errors.Join(errors.New("the snapshot header is truncated"), s.Cancel())
	}
	return s.SnapshotSink.Close()
}

// writeMetadataOnly writes a snapshot stream that has a header but no data.
func writeMetadataOnly(to io.Writer, h snapshot.Header) error {
	_, err := snapshot.NewWriter(to, h).Close()
	return err
}

// noChunks implements chunkStore for a witness, which neither serves nor downloads snapshot data.
type noChunks struct{}

// Pin implements chunkStore.
func (noChunks) Pin(ctx context.Context, _ uint64) ([]byte, int64, error) {
	select {
	case <-time.After(pinFailureDelay):
	case <-ctx.Done():
	}
	return nil, 0, errWitnessHasNoState
}

// Chunk implements chunkStore.
func (noChunks) Chunk([16]byte, int) ([]byte, error) { return nil, errWitnessHasNoState }

// Resume implements chunkStore.
func (noChunks) Resume(manifest []byte) (id [16]byte, d chunkDownload, err error) {
	m, err := snapshot.DecodeManifest(manifest)
	if err != nil {
		return id, nil, err
	}
	return m.ID, completedDownload{}, nil
}

// Adopt implements chunkStore.
func (noChunks) Adopt(sink raft.SnapshotSink, manifest []byte) error {
	m, err := snapshot.DecodeManifest(manifest)
	if err != nil {
		return err
	}
	return writeMetadataOnly(sink, m.Header)
}

// completedDownload is a download with no chunks left to fetch.
type completedDownload struct{}

// Next implements chunkDownload.
func (completedDownload) Next() (int, bool) { return 0, false }

// Add implements chunkDownload.
func (completedDownload) Add([]byte) error { return nil }

// Finish implements chunkDownload.
func (completedDownload) Finish() error { return nil }

// Close implements chunkDownload.
func (completedDownload) Close() error { return nil }
