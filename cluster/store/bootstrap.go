package store

import (
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"quorumta/cluster/store/snapshot"
	"quorumta/cluster/store/statedb"
)

// ErrNotEmpty means that the shard already has a log or a snapshot. A backup can be restored only into a new
// data directory, before its first start.
var ErrNotEmpty = errors.New("the shard already has data; restore into an empty data directory")

// ErrPartlyRestored means that Bootstrap was interrupted in this shard. Restore the backup again into an empty data
// directory.
var ErrPartlyRestored = errors.New("a backup was only partly restored into the shard; restore it again into an empty data directory")

// BootstrapOptions describes how to bootstrap a shard of a new cluster. Every field is required.
type BootstrapOptions struct {
	// Cluster is the ID of the new cluster.
	Cluster string
	// Configuration is the shard's initial Raft configuration, identical on all members.
	Configuration raft.Configuration
	// StateID distinguishes the state from that of the cluster that was backed up (PROTOCOL 4). See
	// backup.StateID.
	StateID [16]byte
}

// Bootstrap bootstraps a shard of a new cluster from a snapshot stream. The stream may come from another cluster,
// but must be of the same shard, because message IDs include the shard. Every initial member calls it with the
// same stream before its first start.
//
// The log starts empty, after a snapshot at the stream's applied index and term. Thus neither goes backward,
// and the log can never be replayed onto an empty state. Everything is durable when Bootstrap returns. After an
// error or crash, the shard is refused at startup with ErrPartlyRestored, and Bootstrap may be called again.
func (s *Store) Bootstrap(shard uint16, options BootstrapOptions, r io.Reader) error {
	if err := s.bootstrapFromStream(shard, options, r); err != nil {
		return fmt.Errorf("cannot bootstrap shard %d: %w", shard, err)
	}
	return nil
}

// bootstrapFromStream implements Bootstrap.
func (s *Store) bootstrapFromStream(shard uint16, options BootstrapOptions, r io.Reader) error {
	log, err := s.Log(shard)
	if err != nil {
		return err
	}
	state, err := s.State(shard, options.Cluster)
	if err != nil {
		return err
	}
	snapshots, err := s.openSnapshots(shard, state)
	if err != nil {
		return err
	}
	snapshotIndex, _ := snapshots.LastIncluded()
	if last, _ := log.Tail(); last != 0 || snapshotIndex != 0 {
		return ErrNotEmpty
	}
	in := snapshot.NewReader(r)
	h, err := in.Header()
	switch {
	case err != nil:
		return err
	case h.Shard != shard:
		return fmt.Errorf("%w: the snapshot belongs to shard %d", ErrForeign, h.Shard)
	}
	index := max(h.Applied, 1)
	term := max(h.Term, 1)
	now := statedb.Head{Cluster: options.Cluster, StateID: options.StateID, Applied: index, Term: term, Chain: h.Chain}
	if err := state.replace(in, now); err != nil {
		return err
	}
	if err := log.SetUint64([]byte("CurrentTerm"), term); err != nil {
		return err
	}
	return snapshots.Bootstrap(index, term, options.Configuration, options.StateID)
}
