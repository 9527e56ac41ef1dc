// Package reconcile moves a group's Raft configuration toward the replicas that the cluster map assigns to it.
//
// It makes one change at a time, and never moves to a configuration without a live majority. Next is a pure
// function that chooses the change, and Run executes it.
package reconcile

import "slices"

// Server is a replica in a group's configuration.
type Server struct {
	ID    string // Raft ID
	Voter bool
}

// ObservedState is the state of the replicas as observed by the group's leader.
type ObservedState struct {
	// Self is the leader's Raft ID.
	Self string
	// Live reports whether the replica responds and has not stopped. CaughtUp reports whether it also has
	// nearly all committed entries, and would detect losing them.
	Live, CaughtUp func(id string) bool
	// Lost reports whether the replica's data is damaged and must be rebuilt.
	Lost func(id string) bool
	// Witness reports whether the replica is a witness and cannot lead. Nil means that none is.
	Witness func(id string) bool
}

// Action is what a Step does.
type Action int

// The actions. None means that the configuration is correct, or that the next change must wait.
const (
	None Action = iota
	AddNonvoter
	AddVoter
	Remove
	Transfer // transfer leadership to the replica, because the leader is to be removed
)

// Step is one change to a group.
type Step struct {
	Action Action
	ID     string // Raft ID
}

// Next returns the next step from a committed configuration toward the wanted replicas.
func Next(servers []Server, wanted []string, observed ObservedState) Step {
	g := group{servers, wanted, observed}
	for _, next := range []func() Step{g.removeUnwantedNonvoter, g.removeLost, g.promoteCaughtUp, g.addMissing, g.removeUnwantedVoter} {
		if s := next(); s.Action != None {
			return s
		}
	}
	return Step{}
}

// group is the input to Next.
type group struct {
	servers  []Server
	wanted   []string
	observed ObservedState
}

// voters returns the Raft IDs of the current voters.
func (g group) voters() (ids []string) {
	for _, s := range g.servers {
		if s.Voter {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// hasLiveMajority reports whether a majority of the given voters are alive.
func (g group) hasLiveMajority(voters []string) bool {
	live := 0
	for _, id := range voters {
		if id == g.observed.Self || g.observed.Live(id) {
			live++
		}
	}
	return 2*live > len(voters)
}

// removeUnwantedNonvoter returns a step that removes a non-voter that is not wanted, if there is one.
func (g group) removeUnwantedNonvoter() Step {
	for _, s := range g.servers {
		if !s.Voter && !slices.Contains(g.wanted, s.ID) {
			return Step{Remove, s.ID}
		}
	}
	return Step{}
}

// removeLost returns a step that removes a replica that has lost its data, so that it can rejoin empty.
func (g group) removeLost() Step {
	for _, s := range g.servers {
		rest := slices.DeleteFunc(g.voters(), func(v string) bool { return v == s.ID })
		if g.observed.Lost(s.ID) && (!s.Voter || g.hasLiveMajority(rest)) {
			return Step{Remove, s.ID}
		}
	}
	return Step{}
}

// promoteCaughtUp returns a step that promotes a non-voter that has caught up, if that is safe.
func (g group) promoteCaughtUp() Step {
	for _, s := range g.servers {
		if !s.Voter && g.observed.CaughtUp(s.ID) && g.hasLiveMajority(append(g.voters(), s.ID)) {
			return Step{AddVoter, s.ID}
		}
	}
	return Step{}
}

// addMissing returns a step that adds a live, wanted replica as a non-voter, if one is missing.
func (g group) addMissing() Step {
	for _, id := range g.wanted {
		if !slices.ContainsFunc(g.servers, func(s Server) bool { return s.ID == id }) && g.observed.Live(id) {
			return Step{AddNonvoter, id}
		}
	}
	return Step{}
}

// removeUnwantedVoter returns a step that removes a voter that is not wanted. The leader goes last, by
// transferring leadership. Until all wanted replicas vote, only a surplus or dead voter is removed.
func (g group) removeUnwantedVoter() Step {
	voters := g.voters()
	missing := slices.ContainsFunc(g.wanted, func(id string) bool { return !slices.Contains(voters, id) })
	surplus := len(voters) > len(g.wanted)
	for _, id := range voters {
		if slices.Contains(g.wanted, id) || id == g.observed.Self || (missing && !surplus && g.observed.Live(id)) {
			continue
		}
		if g.hasLiveMajority(slices.DeleteFunc(slices.Clone(voters), func(v string) bool { return v == id })) {
			return Step{Remove, id}
		}
	}
	if slices.Contains(g.wanted, g.observed.Self) || (missing && !surplus) {
		return Step{}
	}
	for _, id := range g.wanted {
		if slices.Contains(voters, id) && g.observed.CaughtUp(id) && (g.observed.Witness == nil || !g.observed.Witness(id)) {
			return Step{Transfer, id}
		}
	}
	return Step{}
}
