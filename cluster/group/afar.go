package group

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// lookAgain is how often somebody who waits for followers looks whether they still answer.
const lookAgain = 100 * time.Millisecond

// patienceAfar is how long a follower may not have answered that counts as there: more than
// an election takes, so that a short silence refuses no mail.
func (g *Group) patienceAfar() time.Duration { return 2 * g.o.Heartbeat }

// afar are the voters that count.
func (r *replica) afar(counts func(raft.ServerID) bool) (ids []raft.ServerID) {
	for _, id := range r.voters() {
		if id != r.g.o.Self && counts(id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// Afar reports whether one of the other voters that count has on disk all that this node has
// applied by now, as the leader of the term. It waits for as long as one of them keeps up and
// ctx lasts. With ErrUnknownOutcome another node may lead.
func (g *Group) Afar(ctx context.Context, term uint64, counts func(raft.ServerID) bool) (bool, error) {
	r, err := g.replica()
	if err != nil {
		return false, fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
	}
	// Raft answers a proposal when the state has it, and may count it as applied only then.
	folded, _ := g.o.State.Applied()
	index, followers := max(r.raft.AppliedIndex(), folded), r.afar(counts)
	progress := &r.lease.Progress
	if progress.Have(term, index, followers) {
		return true, nil
	}
	tick := time.NewTicker(lookAgain)
	defer tick.Stop()
	for {
		changed := progress.Changed()
		switch {
		case progress.Have(term, index, followers):
			return true, nil
		case !r.leads(term):
			return false, fmt.Errorf("%w: this node is no longer the leader", ErrUnknownOutcome)
		case !progress.Keep(term, index, followers, time.Now(), g.patienceAfar()):
			return false, nil
		}
		select {
		case <-changed:
		case <-tick.C:
		case <-ctx.Done():
			return false, nil
		}
	}
}

// Alone reports whether this node leads, and none of the other voters that count keeps up.
func (g *Group) Alone(counts func(raft.ServerID) bool) bool {
	r, err := g.replica()
	if err != nil {
		return false
	}
	term := r.office.Load()
	return term != 0 && !r.lease.Progress.Keep(term, r.raft.AppliedIndex(), r.afar(counts), time.Now(), g.patienceAfar())
}
