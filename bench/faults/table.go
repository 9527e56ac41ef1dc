package faults

import (
	"context"
	"errors"

	"quorumta/bench/inject"
	"quorumta/bench/netns"
)

// fault is a failure or operation that a round applies to a cluster.
type fault struct {
	name string
	// about describes the fault for the report.
	about string
	needs requirement
	// strike injects the fault, holds it and reverts it. The round restarts any nodes that it leaves down.
	strike func(ctx context.Context, r *round) error
	// large marks a slow, data-heavy fault. It needs its own testbed, because a shard retains its log for
	// minutes after sending a snapshot.
	large bool
	// again marks a fault in which clients resubmit. It needs its own testbed with deduplication.
	again bool
	// old marks a fault that needs its own testbed, started with the older binary.
	old bool
	// replacesCluster marks a fault that bootstraps a new cluster. It needs its own testbed.
	replacesCluster bool
	// expect holds the expectations of the month scenario.
	expect expectation
}

// needsOwnTestbed reports whether the fault cannot share a testbed with others.
func (f fault) needsOwnTestbed() bool { return f.large || f.again || f.old || f.replacesCluster }

// requirement is a capability that a fault needs from the machine.
type requirement int

const (
	nothing    requirement = iota
	namespaces             // network namespaces and a resolver
	disks                  // disk images
	throttle               // disk images that can be throttled
	clocks                 // shifting a process's clock
)

// missing returns why the requirement is not met, or nil if it is. A plain testbed has no namespaces or disk
// images.
func (n requirement) missing(plain bool) error {
	if plain && (n == namespaces || n == disks || n == throttle) {
		return errors.New("the bed is a plain one")
	}
	switch n {
	case namespaces:
		return netns.Available()
	case disks:
		return inject.DisksAvailable()
	case throttle:
		return errors.Join(inject.DisksAvailable(), inject.ThrottleAvailable())
	case clocks:
		return inject.ClocksAvailable()
	}
	return nil
}

// allFaults returns the definitions of all faults.
func allFaults() []fault {
	return []fault{
		{name: "kill-leader", about: "SIGKILL to a node that leads a shard", strike: killLeader},
		{name: "kill-follower", about: "SIGKILL to a node that leads nothing", strike: killFollower},
		{name: "kill-majority", about: "SIGKILL to a majority", strike: killMajority},
		{name: "kill-all", about: "SIGKILL to all nodes at once, which start again", strike: killAll},
		{name: "pause-leader", about: "SIGSTOP to a leader, past its lease, then SIGCONT", strike: pauseLeader},
		{name: "pause-often", about: "SIGSTOP to a leader for about as long as its lease, again and again", strike: pauseOften},
		{name: "cut-off", about: "a leader is cut off from all other nodes, not from clients", needs: namespaces, strike: cutOff},
		{name: "cut-deaf", about: "a leader can send to the others and does not hear them", needs: namespaces, strike: cutInbound},
		{name: "cut-mute", about: "a leader hears the others and cannot send to them", needs: namespaces, strike: cutOutbound},
		{name: "cut-one", about: "a leader is cut off from one other node", needs: namespaces, strike: cutOne},
		{name: "cut-all", about: "every node is cut off from every other", needs: namespaces, strike: cutAll},
		{name: "cut-flapping", about: "a leader is cut off and back again every second or so", needs: namespaces, strike: cutFlapping},
		{name: "delay", about: "every packet between nodes takes 50 to 60 ms", needs: namespaces, strike: delayPackets},
		{name: "reorder", about: "packets between nodes take 1 to 30 ms and overtake each other", needs: namespaces, strike: reorderPackets},
		{name: "loss", about: "one packet in ten between nodes is lost", needs: namespaces, strike: dropPackets},
		{name: "disk-full", about: "a leader's disk has no byte left", needs: disks, strike: diskFull},
		{name: "disk-low", about: "a leader's disk is below the floor", needs: disks, strike: diskLow},
		{name: "disk-fails", about: "writes and syncs of a leader fail", needs: disks, strike: diskFails},
		{name: "disk-hangs", about: "writes and syncs of a leader hang", needs: disks, strike: diskHangs},
		{name: "disk-slow", about: "a leader's disk does 20 writes a second", needs: throttle, strike: diskSlow},
		{name: "power-one", about: "a leader loses power: what was not synced is gone", needs: disks, strike: powerOne},
		{name: "power-majority", about: "a majority loses power", needs: disks, strike: powerMajority},
		{name: "power-all", about: "all nodes lose power", needs: disks, strike: powerAll},
		{name: "clock-ahead", about: "a leader's clock jumps six days ahead, and back", needs: clocks, strike: clockAhead},
		{name: "clock-back", about: "a leader's clock jumps a day back, and ahead again", needs: clocks, strike: clockBack},
		{name: "dns-gone", about: "no resolver answers", needs: namespaces, strike: dnsOutage},
		{name: "remote-tarpit", about: "the next hop takes five seconds for a message", strike: remoteTarpit},
		{name: "remote-silent", about: "the next hop takes connections and says nothing", strike: remoteSilent},
		{name: "remote-4xx", about: "the next hop answers 451 to everything", strike: remoteDefers},
		{name: "remote-closes", about: "the next hop takes messages and closes after the dot, three in ten", strike: remoteCloses},
		{name: "submitted-again", about: "1,000 clients are cut off after the dot and submit again at another node, while two leaders are killed", strike: submitAgain, again: true},
		{name: "rolling-restart", about: "SIGTERM to one node after the other, each started again", strike: rollingRestart},
		{name: "disk-wiped", about: "a leader's data are gone; it is refused, and joins again", strike: diskWiped},
		{name: "disk-damaged", about: "a bit is flipped in a file of a leader that is down", strike: diskDamaged},
		{name: "node-lags", about: "a node is down until it needs a snapshot", strike: nodeLags, large: true},
		{name: "config-pushed", about: "all nodes get another configuration, and the old one again", strike: pushConfiguration},
		{name: "ca-exchanged", about: "all nodes change to a new CA of the cluster", strike: rotateCA},
		{name: "backed-up", about: "a backup is written, and read over", strike: backUp},
		{name: "remote-away", about: "the next hop refuses connections, and new mail has to reach it within five seconds of its return", strike: remoteAway},
		{name: "upgraded", about: "nodes of an older program (--old) are upgraded one after the other", strike: upgrade, old: true},
		{name: "member-joins", about: "a new node joins, gets replicas, and leaves again", strike: memberJoins},
		{name: "member-moves", about: "a node is stopped, and starts at another address", needs: namespaces, strike: memberMoves},
		{name: "member-replaced", about: "a leader's machine is gone, and a new one takes its name", needs: namespaces, strike: memberReplaced},
		{name: "restored", about: "all machines are lost, and a new cluster takes the waiting mail from a backup", strike: restore, replacesCluster: true},
		{name: "recovered", about: "all nodes but one are lost; it recovers the queue, and new ones join", needs: namespaces, strike: recoverFromOne, replacesCluster: true},
	}
}

// Names returns the names of all faults.
func Names() []string { return namesOf(allFaults()) }

// namesOf returns the names of faults.
func namesOf(faults []fault) (names []string) {
	for _, f := range faults {
		names = append(names, f.name)
	}
	return names
}

// About returns the description of the named fault, or "" if there is none.
func About(name string) string {
	for _, f := range allFaults() {
		if f.name == name {
			return f.about
		}
	}
	return ""
}
