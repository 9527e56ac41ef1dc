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
	OwnReport         func() health.Report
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

// observedState collects the observed state on which control.NextEvents bases its decisions.
func (s Observation) observedState() control.ObservedState {
	own := s.OwnReport()
	observed := control.ObservedState{
		Alive: s.Alive,
		AcceptsMail: func(name string) bool {
			if name == s.Self {
				return own.AcceptsMail
			}
			o, alive := s.Peers.Get(name)
			return alive && o.Report.AcceptsMail
		},
		Groups: map[control.ShardID]control.Report{},
	}
	for _, g := range s.Map().Groups() {
		leader, at := s.Peers.Leader(g.ID)
		o, _ := s.Peers.Get(leader)
		seen := o.Report.MapVersion
		if local := own.Shards[g.ID]; local.Leadership != nil && local.Term >= at.Term {
			at = local
			seen = own.MapVersion
		}
		if at.Leadership != nil {
			observed.Groups[g.ID] = control.Report{
				Voters: at.Leadership.Voters, Nonvoters: at.Leadership.Nonvoters, Settled: at.Leadership.Settled,
				Empty: at.Leadership.Empty, SealedVersion: at.Leadership.SealedVersion, MapVersion: seen,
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
		if at := r.Shards[shard].PoisonIndex; at != 0 {
			all[name] = at
		}
	}
	record(s.Self, s.OwnReport())
	for _, name := range s.Peers.Names() {
		if o, alive := s.Peers.Get(name); alive {
			record(name, o.Report)
		}
	}
	return all
}
