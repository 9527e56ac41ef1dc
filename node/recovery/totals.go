package recovery

import (
	"slices"
	"time"

	"quorumta/queue/state"
	"quorumta/queue/totals"
)

// addTotalsGap records in a new shard that the monthly report may lack the mail of a period.
func (db *dataBuilder) addTotalsGap(shard uint16, gap totals.Gap) error {
	st, err := db.store.State(shard, db.owner.Cluster)
	if err != nil {
		return err
	}
	index, term := st.Applied()
	u := st.Update()
	defer u.Discard()
	state.AddTotalsGap(u, u, gap)
	u.Commit(index, term, st.RunningDigest())
	return db.store.FlushState()
}

// recordLostTotals marks all earlier monthly reports as incomplete if a recovery lacks a whole shard.
func (db *dataBuilder) recordLostTotals(r *Recovered) error {
	if len(r.AbsentShards) == 0 && !slices.ContainsFunc(r.Shards, func(s Shard) bool { return s.Unreadable }) {
		return nil
	}
	gap := totals.Gap{Cause: totals.ShardLost, Until: time.Now()}
	for _, shard := range db.shards {
		if err := db.addTotalsGap(shard, gap); err != nil {
			return err
		}
	}
	return nil
}
