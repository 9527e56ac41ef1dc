package group

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/cluster/group/fetch"
	"quorumta/cluster/store"
	"quorumta/cluster/store/stream"
	"quorumta/cluster/store/transfer"
)

// errWitnessHasNoState is returned when a snapshot is requested from a witness. It must come from another
// replica.
var errNothing = errors.New("a witness cannot send a snapshot; bring back an up-to-date replica")

const (
	// maxHeaderBytes exceeds the size of any snapshot stream header.
	headMost = 70 << 10
	// pinFailureDelay delays a witness's failure to provide a snapshot, because Raft retries immediately.
	answerPause = time.Second
)

// refuseSnapshotSend keeps a witness from sending its metadata-only snapshot. A replica that restored it would
// replace all its mail with an empty state.
func sendNothing(raft.ServerID, *raft.InstallSnapshotRequest, io.Reader) (io.Reader, error) {
	return nil, errNothing
}

// metadataSnapshots is a witness's snapshot store. It keeps only the metadata of received snapshots.
type markSnapshots struct{ *store.Snapshots }

var (
	_ fetch.Snapshots = markSnapshots{}
	_ fetch.Chunks    = noChunks{}
)

// Create implements raft.SnapshotStore.
func (s markSnapshots) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	to, err := s.Snapshots.Create(version, index, term, configuration, configurationIndex, trans)
	if err != nil {
		return nil, err
	}
	return &markSink{SnapshotSink: to}, nil
}

// metadataSink stores the header of the snapshot stream written to it and discards the rest. If nothing is
// written, it creates an ordinary local snapshot.
type markSink struct {
	raft.SnapshotSink
	head   []byte // buffers the input until the header is complete
	marked bool
}

// Write implements raft.SnapshotSink.
func (s *markSink) Write(b []byte) (int, error) {
	if s.marked {
		return len(b), nil
	}
	s.head = append(s.head, b...)
	h, err := stream.NewReader(bytes.NewReader(s.head)).Header()
	switch {
	case err == nil:
		s.head, s.marked = nil, true
		return len(b), writeMark(s.SnapshotSink, h)
	case len(s.head) > headMost:
		return 0, fmt.Errorf("read the header of a snapshot: %w", err)
	}
	return len(b), nil // the header is still incomplete
}

// Close implements raft.SnapshotSink.
func (s *markSink) Close() error {
	if len(s.head) > 0 {
		return errors.Join(errors.New("the snapshot ends within its header"), s.Cancel())
	}
	return s.SnapshotSink.Close()
}

// writeMetadataOnly writes a snapshot stream that has a header but no data.
func writeMark(to io.Writer, h stream.Header) error {
	_, err := stream.NewWriter(to, h).Close()
	return err
}

// noChunks implements fetch.Chunks for a witness, which neither serves nor downloads snapshot data.
type noChunks struct{}

// Pin implements fetch.Chunks.
func (noChunks) Pin(ctx context.Context, _ uint64) ([]byte, int64, error) {
	select {
	case <-time.After(answerPause):
	case <-ctx.Done():
	}
	return nil, 0, errNothing
}

// Chunk implements fetch.Chunks.
func (noChunks) Chunk([16]byte, int) ([]byte, error) { return nil, errNothing }

// Resume implements fetch.Chunks.
func (noChunks) Resume(manifest []byte) (id [16]byte, d fetch.Download, err error) {
	m, err := transfer.Decode(manifest)
	if err != nil {
		return id, nil, err
	}
	return m.ID, wholeDownload{}, nil
}

// Take implements fetch.Chunks.
func (noChunks) Take(sink raft.SnapshotSink, manifest []byte) error {
	m, err := transfer.Decode(manifest)
	if err != nil {
		return err
	}
	return writeMark(sink, m.Header)
}

// completedDownload is a download with no chunks left to fetch.
type wholeDownload struct{}

// Next implements fetch.Download.
func (wholeDownload) Next() (int, bool) { return 0, false }

// Add implements fetch.Download.
func (wholeDownload) Add([]byte) error { return nil }

// Finish implements fetch.Download.
func (wholeDownload) Finish() error { return nil }

// Close implements fetch.Download.
func (wholeDownload) Close() error { return nil }
