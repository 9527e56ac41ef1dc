package controller

import (
	"quorumta/cluster/control"
	"quorumta/cluster/health"
)

// Observation is a node's observation of the cluster: the cluster map, its own status and the other members'
// reports.
type Observation struct {
	// Self and Incarnation identify this node.
	Self, Incarnation string
	Map               func() control.Map
	Own               func() health.Report
	Peers             *health.PeerMonitor
}

// Alive reports whether the member responds and has the incarnation in the map.
func (s Observation) Alive(name string) bool {
	x, ok := s.Map().Member(name)
	if !ok {
		return false
	}
	if name == s.Self {
		return x.Incarnation == s.Incarnation
	}
	o, alive := s.Peers.Get(name)
	return alive && o.Report.Incarnation == x.Incarnation
}

// observedState collects the observed state on which control.Next bases its decisions.
func (s Observation) observedState() control.ObservedState {
	own := s.Own()
	observed := control.ObservedState{
		Alive: s.Alive,
		Serves: func(name string) bool {
			if name == s.Self {
				return own.Serves
			}
			o, alive := s.Peers.Get(name)
			return alive && o.Report.Serves
		},
		Groups: map[control.ShardID]control.Report{},
	}
	for _, g := range s.Map().Groups() {
		leader, at := s.Peers.Leader(g.ID)
		o, _ := s.Peers.Get(leader)
		seen := o.Report.Map
		if local := own.Shards[g.ID]; local.Office != nil && local.Term >= at.Term {
			at = local
			seen = own.Map
		}
		if at.Office != nil {
			observed.Groups[g.ID] = control.Report{
				Voters: at.Office.Voters, Others: at.Office.Others, Settled: at.Office.Settled,
				Empty: at.Office.Empty, Ended: at.Office.Ended, Seen: seen,
			}
		}
	}
	return observed
}

// poisonedReplicas returns, by member name, the entry at which each live member's replica of the shard has
// stopped because of a panic.
func (s Observation) poisonedReplicas(shard control.ShardID) map[string]uint64 {
	all := map[string]uint64{}
	record := func(name string, r health.Report) {
		if at := r.Shards[shard].Poison; at != 0 {
			all[name] = at
		}
	}
	record(s.Self, s.Own())
	for _, name := range s.Peers.Names() {
		if o, alive := s.Peers.Get(name); alive {
			record(name, o.Report)
		}
	}
	return all
}
