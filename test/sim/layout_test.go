package sim_test

import (
	"math/rand/v2"
	"time"

	"quorumta/internal/formatversion"
)

// layout describes the initial cluster of a run and everything else that varies between runs, apart from the
// faults.
type layout struct {
	// graph adds aliases, copies and scheduled mail; it may be nil.
	graph *mailGraph
	nodes int
	zones []string // zones of the initial members; nil acknowledges mail on a majority
	level int      // format version of the initial members' binary; 0 means the newest
	again bool     // some messages are resubmitted
	// clocks injects clock errors; nil means correct clocks.
	clocks *clocks
	// witness adds a witness, and upgrade moves the initial members to the newest version, while other faults
	// occur.
	witness, upgrade bool
	// late starts the last initial member some seconds after the others, and absent lets them
	// bootstrap without it.
	late, absent bool
	// encryption says when the nodes get keys, which keys then manages. That may be nil.
	encryption encryptionStart
	keys       *keyAdmin
	// smarthost sends all mail to one configured next hop, and keeps dead letters.
	smarthost bool
	// incident follows the random faults.
	incident incident
	// figures adds statistics and the admin API; it may be nil.
	figures *figures
}

// layoutOf returns the layout for a seed. The periods are coprime, so every combination eventually occurs.
func layoutOf(seed uint64) layout {
	l := layout{nodes: initialMembers(seed), again: seed%4 == 3, incident: incidents[seed%uint64(len(incidents))]}
	if seed%3 == 1 && l.nodes > 1 {
		l.zones = [][]string{{"a", "b", "b", "a", "c"}, {"a", "b", "c", "a", "b"}}[seed/3%2][:l.nodes]
	}
	l.late, l.absent = seed%7 < 3 && l.nodes > 1, seed%7 == 2 && l.nodes > 2
	switch {
	case seed%5 == 2:
		l.level, l.upgrade = formatversion.Released, true
	case seed%5 == 4:
		l.witness = l.nodes > 1
	}
	l.encryption = encryptedLater
	switch seed % 11 {
	case 0, 3, 9:
		l.encryption = neverEncrypted
	case 1, 6:
		if !l.upgrade {
			l.encryption = encryptedAtFirst
		}
	}
	return l
}

// initialMembers returns the initial cluster size for a seed, usually three.
func initialMembers(seed uint64) int {
	switch seed % 16 {
	case 0, 4, 8:
		return 5
	case 6:
		return 2
	case 9:
		return 1
	case 12:
		return 4
	}
	return 3
}

// changes returns the membership changes that the layout schedules early in the run.
func (l layout) changes(r *rand.Rand) (s schedule) {
	at := between(r, 2*time.Second, 12*time.Second)
	if l.late {
		s = append(s, lateStart(l.nodes, between(r, time.Second, 8*time.Second)))
	}
	if l.witness {
		s = append(s, fault{at: at, name: "change: witness", begin: func(c *Cluster, _ *sink) func() { c.operator.addWitness(); return nil }})
	}
	if l.upgrade {
		s = append(s, fault{at: at, name: "change: upgrade", begin: func(c *Cluster, _ *sink) func() { c.operator.upgrade(); return nil }})
	}
	return s
}
