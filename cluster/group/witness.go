package group

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/cluster/group/fetch"
	"quorumta/cluster/transport"
)

const (
	// witnessTail is how much log a witness keeps that every other replica has, bytes.
	witnessTail = 4 << 20
	// witnessPause is between two tries of a witness to hand the lead over.
	witnessPause = 50 * time.Millisecond
	// witnessPatience is after what time it is told that a witness leads and nobody can.
	witnessPatience = 10 * time.Second
)

// witness reports whether this replica votes and keeps the end of the log, and folds nothing
// (PROTOCOL 48).
func (g *Group) witness() bool { return g.o.Machine == nil }

// modest reports whether this replica leaves the office to others, where they can take it.
func (g *Group) modest() bool { return g.witness() || g.o.Passive() }

// snapshots are where the replica keeps snapshots, and what others fetch of them.
func (g *Group) snapshots() (fetch.Snapshots, fetch.Chunks) {
	if g.witness() {
		return markSnapshots{Snapshots: g.o.Snapshots}, noChunks{}
	}
	return g.o.Snapshots, guardedChunks{g.chunks, g.lacksSpaceFor}
}

// ahead reports whether a log that ends there lacks something that only this witness may
// have.
func (g *Group) ahead(term, index uint64) bool {
	last, lastTerm := g.o.Entries.Tail()
	return g.witness() && (lastTerm > term || lastTerm == term && last > index)
}

// handOver gives the lead of the term away, which a witness has won because its log was the
// longest: everything in it is committed. The voters that follow are offered it in turn.
func (r *replica) handOver(ctx context.Context, term uint64) {
	jammed := jam{time.Now()}
	for turn := 0; r.leads(term) && ctx.Err() == nil; turn++ {
		if heirs := r.followers(term); len(heirs) > 0 {
			to := heirs[turn%len(heirs)]
			r.moves.Begin(0) // a witness proposes nothing
			_, err := r.await(ctx, func() raft.Future { return r.raft.LeadershipTransferToServer(to, raft.ServerAddress(to)) })
			r.moves.End()
			r.g.o.Log.Info("the witness is transferring leadership", "shard", r.g.o.Shard, "term", term, "to", to, "err", err)
			if jammed.by(err, r.patience()+2*transport.Timeout) {
				r.askReopen("a leadership transfer is stuck in Raft")
			}
		}
		select {
		case <-time.After(witnessPause):
		case <-ctx.Done():
		}
	}
}

// jam notices that Raft says for ever that another transfer is under way, as it does after one
// to a replica that has died (hashicorp/raft#696).
type jam struct {
	free time.Time // when it said anything else
}

// by reports whether it has said so for longer than patience, with this error.
func (j *jam) by(err error, patience time.Duration) bool {
	if !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
		j.free = time.Now()
	}
	return time.Since(j.free) > patience
}

// followers are the other voters that follow this leader, the one heard of last first.
func (r *replica) followers(term uint64) []raft.ServerID {
	heard := r.lease.Contacts(term)
	ids := slices.DeleteFunc(r.voters(), func(id raft.ServerID) bool {
		return id == r.g.o.Self || time.Since(heard[id]) > r.patience()
	})
	slices.SortFunc(ids, func(a, b raft.ServerID) int { return heard[b].Compare(heard[a]) })
	return ids
}

// needed is the first entry that a witness must keep: behind what every other replica has
// applied, and not further back than TrailingBytes go, or the disk allows. Of a replica that has said nothing
// since the start it must be feared that it has nothing.
func (g *Group) needed(replicas []raft.Server) uint64 {
	last, _ := g.o.Entries.Tail()
	from := last + 1 - min(g.o.Entries.EntriesWithin(witnessTail), last)
	for _, s := range replicas {
		if s.ID != g.o.Self {
			applied, _ := g.o.Applied(s.ID)
			from = min(from, applied) // which the next one is compared with
		}
	}
	bound := g.o.TrailingBytes
	if g.o.Low != nil && g.o.Low() {
		bound = min(bound, witnessTail)
	}
	return max(from, last+1-min(g.o.Entries.EntriesWithin(bound), last))
}

// trailing is how many entries stay behind a snapshot. Those of a witness depend on what the
// others have, which the journal asks for in the moment of the cut.
func (g *Group) trailing() uint64 {
	if g.witness() {
		return 1
	}
	return g.o.Entries.EntriesWithin(g.o.TrailingBytes)
}

// lacking are the replicas that lack entries which this witness has no more. If all others
// die, their mail is there and cannot be led.
func (r *replica) lacking() (ids []raft.ServerID) {
	if !r.g.witness() {
		return nil
	}
	first, _ := r.g.o.Entries.FirstIndex()
	for _, id := range r.voters() {
		if applied, known := r.g.o.Applied(id); id != r.g.o.Self && known && applied < first && first > max(r.g.confirmed.Load(), 1) {
			ids = append(ids, id)
		}
	}
	return ids
}

// told is what the log has said of a witness.
type told struct {
	lacking []raft.ServerID
	since   time.Time // from when on it leads; zero while it does not
	stuck   bool
}

// watchWitness tells when a witness cannot do what it is there for.
func (r *replica) watchWitness() {
	if !r.g.witness() {
		return
	}
	t, log := &r.g.told, r.g.o.Log.With("shard", r.g.o.Shard)
	lacking := r.lacking()
	r.g.metrics.lacking.Record(context.Background(), int64(len(lacking)), r.g.metrics.shard)
	if len(lacking) > 0 && !slices.Equal(lacking, t.lacking) {
		log.Warn("this witness has compacted its log at cluster.log_keep, past entries that some replicas are missing; bring them back while an up-to-date replica is running", "lacking", lacking)
	}
	t.lacking = lacking
	switch {
	case r.raft.State() != raft.Leader:
		t.since, t.stuck = time.Time{}, false
	case t.since.IsZero():
		t.since = time.Now()
	case !t.stuck && time.Since(t.since) > witnessPatience:
		t.stuck = true
		log.Warn("this witness has the newest log, and no replica can take over as leader; bring back an up-to-date replica", "lacking", lacking)
	}
}

// keeps is what the journal is told to keep; nil where this is no witness.
func (g *Group) keeps(started *atomic.Pointer[raft.Raft]) func() uint64 {
	if !g.witness() {
		return nil
	}
	return func() uint64 {
		now := started.Load()
		if now == nil {
			return 0 // everything, until it is known who the others are
		}
		return g.needed(now.GetConfiguration().Configuration().Servers)
	}
}

// sender is what the transport calls before it sends a snapshot.
func (g *Group) sender(a *fetch.Agent) func(raft.ServerID, *raft.InstallSnapshotRequest, io.Reader) (io.Reader, error) {
	if g.witness() {
		return sendNothing
	}
	return a.Send
}
