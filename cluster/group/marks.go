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

// errNothing: a witness was asked for a state, and has none. Another replica has it.
var errNothing = errors.New("a witness cannot send a snapshot; bring back an up-to-date replica")

const (
	// headMost is more than the longest header of a stream, bytes.
	headMost = 70 << 10
	// answerPause is how long Raft waits to hear that there is none: it asks again at once.
	answerPause = time.Second
)

// sendNothing is called before a snapshot is sent, and has none sent: who restored a mark would
// take an empty state for all the mail.
func sendNothing(raft.ServerID, *raft.InstallSnapshotRequest, io.Reader) (io.Reader, error) {
	return nil, errNothing
}

// markSnapshots are the store's. Those that come from others are kept as marks.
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

// markSink makes a mark of the stream that is written to it. Without a byte it makes the
// replica's own snapshot, as ever.
type markSink struct {
	raft.SnapshotSink
	head   []byte // what came, until the header is whole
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
	return len(b), nil // more of it is to come
}

// Close implements raft.SnapshotSink.
func (s *markSink) Close() error {
	if len(s.head) > 0 {
		return errors.Join(errors.New("the snapshot ends within its header"), s.Cancel())
	}
	return s.SnapshotSink.Close()
}

// writeMark writes a stream that says what was applied, and has nothing of it.
func writeMark(to io.Writer, h stream.Header) error {
	_, err := stream.NewWriter(to, h).Close()
	return err
}

// noChunks are what a witness fetches: nothing.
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

// wholeDownload is a download of which nothing is missing.
type wholeDownload struct{}

// Next implements fetch.Download.
func (wholeDownload) Next() (int, bool) { return 0, false }

// Add implements fetch.Download.
func (wholeDownload) Add([]byte) error { return nil }

// Finish implements fetch.Download.
func (wholeDownload) Finish() error { return nil }

// Close implements fetch.Download.
func (wholeDownload) Close() error { return nil }
