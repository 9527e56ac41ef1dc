package snapshot

import (
	"errors"
	"fmt"
	"io"
)

// Sink is a raft.SnapshotSink for use by one goroutine. It creates a metadata-only snapshot, unless it gets data through Write
// or AdoptDownload.
type Sink struct {
	snapshots *Store
	metadata  *Metadata
	data      *incomingData  // nil until the first Write
	header    StreamPosition // header of the data; set by verify or AdoptDownload
	fetched   int64          // size passed to AdoptDownload
	closed    bool
}

// ID implements raft.SnapshotSink.
func (s *Sink) ID() string { return s.metadata.ID() }

// Write implements raft.SnapshotSink. It fails as soon as the stream turns out to be invalid.
func (s *Sink) Write(b []byte) (int, error) {
	if s.closed {
		return 0, errors.New("internal error: cannot write to a snapshot that has already been closed")
	}
	if len(b) == 0 {
		return 0, nil
	}
	if s.fetched > 0 {
		return 0, errors.New("internal error: cannot write to a snapshot that has already been downloaded")
	}
	if s.data == nil {
		var err error
		s.data, err = s.snapshots.dir.Receive(s.ID(), s.verify)
		if err != nil {
			return 0, err
		}
	}
	return s.data.Write(b)
}

// AdoptDownload uses the download at Store.DownloadFile (see Download) as the snapshot's data, instead of calls
// to Write. The file must be complete, synced and of this shard. AdoptDownload precedes Close, which can fail as it
// does for written data. Restore verifies the data as usual.
func (s *Sink) AdoptDownload(h StreamPosition, size int64) error {
	if s.closed || s.data != nil || size <= 0 {
		return errors.New("internal error: cannot install the downloaded snapshot: it is empty, or its destination is closed or in use")
	}
	if n := s.snapshots.dir.DownloadSize(); n != size {
		return fmt.Errorf("the downloaded snapshot has %d bytes, expected %d", n, size)
	}
	s.header = h
	s.fetched = size
	return nil
}

// verify checks the stream as it arrives and stores its header.
func (s *Sink) verify(r io.Reader) (err error) {
	s.header, err = s.snapshots.o.Verify(r)
	return err
}

// Close implements raft.SnapshotSink. It makes the snapshot durable or, on failure, discards it.
func (s *Sink) Close() error {
	if s.closed {
		return nil
	}
	if s.data == nil && s.fetched == 0 {
		s.closed = true
		return s.closeMarker()
	}
	if err := s.closeReceived(); err != nil {
		return errors.Join(err, s.Cancel())
	}
	s.closed = true
	return s.snapshots.saveMetadata(s.metadata)
}

// closeMarker checks that the state is durable up to the marker's index, and stores the marker.
func (s *Sink) closeMarker() error {
	state := s.snapshots.o.State
	if durable := state.Durable(); state.Restoring() || durable < s.metadata.Index {
		return fmt.Errorf("shard %d: cannot take a snapshot at log entry %d: the data has been written to disk only up to entry %d",
			s.snapshots.o.Shard, s.metadata.Index, durable)
	}
	s.metadata.StateID = state.StateID()
	return s.snapshots.saveMetadata(s.metadata)
}

// closeReceived checks the received data, makes it durable, and updates the metadata.
func (s *Sink) closeReceived() error {
	size := s.fetched
	if s.data != nil {
		var err error
		size, err = s.data.AwaitVerification()
		if err != nil {
			return err
		}
	}
	h := s.header
	if h.Applied < s.metadata.Index {
		return fmt.Errorf("cannot install the received snapshot: %w (the data ends at log entry %d instead of %d)", ErrBehind, h.Applied, s.metadata.Index)
	}
	finish := func() error { return s.snapshots.dir.AdoptDownload(s.ID()) }
	if s.data != nil {
		finish = s.data.Finish
	}
	if err := finish(); err != nil {
		return s.snapshots.o.Fail(err)
	}
	s.metadata.Kind = KindReceived
	s.metadata.Size = size
	s.metadata.StateID = h.StateID
	return nil
}

// Cancel implements raft.SnapshotSink. It deletes any data written.
func (s *Sink) Cancel() error {
	if s.closed {
		return nil
	}
	s.closed = true
	if s.data == nil {
		return nil
	}
	return s.data.Cancel()
}
