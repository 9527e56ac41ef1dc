package controller

import "slices"

// ConfigServer is a replica in a group's configuration.
type ConfigServer struct {
	ID    string // Raft ID
	Voter bool
}

// ReplicaObservation is the state of the replicas as observed by the group's leader.
type ReplicaObservation struct {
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

// StepAction is what a ConfigStep does.
type StepAction int

// The actions. StepNone means that the configuration is correct, or that the next change must wait.
const (
	StepNone StepAction = iota
	StepAddNonvoter
	StepAddVoter
	StepRemove
	StepTransfer // transfer leadership to the replica, because the leader is to be removed
)

// ConfigStep is one change to a group.
type ConfigStep struct {
	Action StepAction
	ID     string // Raft ID
}

// NextConfigStep returns the next step from a committed configuration toward the wanted replicas.
func NextConfigStep(servers []ConfigServer, wanted []string, observed ReplicaObservation) ConfigStep {
	g := configPlanner{servers, wanted, observed}
	for _, next := range []func() ConfigStep{g.removeUnwantedNonvoter, g.removeLost, g.promoteCaughtUp, g.addMissing, g.removeUnwantedVoter} {
		if s := next(); s.Action != StepNone {
			return s
		}
	}
	return ConfigStep{}
}

// configPlanner is the input to NextStep.
type configPlanner struct {
	servers  []ConfigServer
	wanted   []string
	observed ReplicaObservation
}

// voters returns the Raft IDs of the current voters.
func (g configPlanner) voters() (ids []string) {
	for _, s := range g.servers {
		if s.Voter {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// hasLiveMajority reports whether a majority of the given voters are alive.
func (g configPlanner) hasLiveMajority(voters []string) bool {
	live := 0
	for _, id := range voters {
		if id == g.observed.Self || g.observed.Live(id) {
			live++
		}
	}
	return 2*live > len(voters)
}

// removeUnwantedNonvoter returns a step that removes a non-voter that is not wanted, if there is one.
func (g configPlanner) removeUnwantedNonvoter() ConfigStep {
	for _, s := range g.servers {
		if !s.Voter && !slices.Contains(g.wanted, s.ID) {
			return ConfigStep{StepRemove, s.ID}
		}
	}
	return ConfigStep{}
}

// removeLost returns a step that removes a replica that has lost its data, so that it can rejoin empty.
func (g configPlanner) removeLost() ConfigStep {
	for _, s := range g.servers {
		rest := slices.DeleteFunc(g.voters(), func(v string) bool { return v == s.ID })
		if g.observed.Lost(s.ID) && (!s.Voter || g.hasLiveMajority(rest)) {
			return ConfigStep{StepRemove, s.ID}
		}
	}
	return ConfigStep{}
}

// promoteCaughtUp returns a step that promotes a non-voter that has caught up, if that is safe.
func (g configPlanner) promoteCaughtUp() ConfigStep {
	for _, s := range g.servers {
		if !s.Voter && g.observed.CaughtUp(s.ID) && g.hasLiveMajority(append(g.voters(), s.ID)) {
			return ConfigStep{StepAddVoter, s.ID}
		}
	}
	return ConfigStep{}
}

// addMissing returns a step that adds a live, wanted replica as a non-voter, if one is missing.
func (g configPlanner) addMissing() ConfigStep {
	for _, id := range g.wanted {
		if !slices.ContainsFunc(g.servers, func(s ConfigServer) bool { return s.ID == id }) && g.observed.Live(id) {
			return ConfigStep{StepAddNonvoter, id}
		}
	}
	return ConfigStep{}
}

// removeUnwantedVoter returns a step that removes a voter that is not wanted. The leader goes last, by
// transferring leadership. Until all wanted replicas vote, only a surplus or dead voter is removed.
func (g configPlanner) removeUnwantedVoter() ConfigStep {
	voters := g.voters()
	missing := slices.ContainsFunc(g.wanted, func(id string) bool { return !slices.Contains(voters, id) })
	surplus := len(voters) > len(g.wanted)
	for _, id := range voters {
		if slices.Contains(g.wanted, id) || id == g.observed.Self || (missing && !surplus && g.observed.Live(id)) {
			continue
		}
		if g.hasLiveMajority(slices.DeleteFunc(slices.Clone(voters), func(v string) bool { return v == id })) {
			return ConfigStep{StepRemove, id}
		}
	}
	if slices.Contains(g.wanted, g.observed.Self) || (missing && !surplus) {
		return ConfigStep{}
	}
	for _, id := range g.wanted {
		if slices.Contains(voters, id) && g.observed.CaughtUp(id) && (g.observed.Witness == nil || !g.observed.Witness(id)) {
			return ConfigStep{StepTransfer, id}
		}
	}
	return ConfigStep{}
}
