package store

import (
	"errors"
	"fmt"
	"io"
	"strconv"

	"quorumta/cluster/store/snapshot"
)

// Snapshots opens a shard's snapshot store and cleans up after a crash. It fails with snapshot.ErrStateIDMismatch if
// the state does not match its marker, and with ErrDamaged if a snapshot is damaged or missing. Any Snapshots
// returned earlier for the shard must no longer be used.
func (s *Store) Snapshots(shard uint16, state *State) (*snapshot.Store, error) {
	n, err := s.openSnapshots(shard, state)
	if err != nil {
		return nil, err
	}
	resumed, err := n.Resume()
	if err == nil && !resumed {
		err = s.checkNoSnapshotNeeded(shard, state)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot open the snapshots of shard %d: %w", shard, err)
	}
	return n, nil
}

// openSnapshots opens a shard's snapshot store without checking it against the state.
func (s *Store) openSnapshots(shard uint16, state *State) (*snapshot.Store, error) {
	n, err := snapshot.OpenStore(snapshot.Options{
		Shard:          shard,
		State:          state,
		OpenLiveStream: state.liveStream,
		Verify:         state.verifyStream,
		FS:             s.o.FS,
		Path:           s.snapshotDir(shard),
		Log:            s.o.Log,
		Fail:           s.fail,
	})
	if errors.Is(err, snapshot.ErrMetadataDamaged) {
		err = fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot open the snapshots of shard %d: %w", shard, err)
	}
	return n, nil
}

// snapshotDir returns the directory of a shard's snapshots.
func (s *Store) snapshotDir(shard uint16) string {
	return s.path("snapshots", strconv.Itoa(int(shard)))
}

// liveStream returns a snapshot stream of the current state.
func (st *State) liveStream() (live snapshot.Stream, err error) {
	view := st.View()
	live.Size, err = view.Size()
	if err != nil {
		view.Close()
		return live, err
	}
	live.StreamPosition = snapshotHeader(view.header())
	live.ReadCloser = snapshot.NewLiveReader(view)
	return live, nil
}

// verifyStream reads a whole stream and checks that it is intact and belongs to this shard.
func (st *State) verifyStream(r io.Reader) (snapshot.StreamPosition, error) {
	in := snapshot.NewReader(r)
	h, err := in.Header()
	if err == nil {
		err = st.CheckOrigin(h)
	}
	if err == nil {
		err = in.Verify()
	}
	return snapshotHeader(h), err
}

// snapshotHeader converts a stream header for package snapshot.
func snapshotHeader(h snapshot.Header) snapshot.StreamPosition {
	return snapshot.StreamPosition{Applied: h.Applied, StateID: h.StateID}
}

// checkNoSnapshotNeeded returns an error if a shard without a snapshot should have one: a log is compacted
// only behind a snapshot, and a restored state always comes with one.
func (s *Store) checkNoSnapshotNeeded(shard uint16, state *State) error {
	if state.StateID() != [16]byte{} {
		return ErrPartlyRestored
	}
	l, err := s.Log(shard)
	if err != nil {
		return err
	}
	if first, _ := l.FirstIndex(); first > 1 {
		return fmt.Errorf("the Raft log begins at entry %d, but the snapshot of the earlier entries is missing from %s: %w",
			first, s.snapshotDir(shard), ErrDamaged)
	}
	return nil
}
