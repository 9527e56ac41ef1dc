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
		return errors.New("the testbed has no network namespaces or dedicated file systems")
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
		{name: "kill-follower", about: "SIGKILL to a node that leads no shard", strike: killFollower},
		{name: "kill-majority", about: "SIGKILL to a majority of the nodes", strike: killMajority},
		{name: "kill-all", about: "SIGKILL to all nodes at once, followed by a restart", strike: killAll},
		{name: "pause-leader", about: "SIGSTOP to a leader until its lease has expired, then SIGCONT", strike: pauseLeader},
		{name: "pause-often", about: "repeated SIGSTOP to a leader, each for about the length of its lease", strike: pauseOften},
		{name: "cut-off", about: "a leader is partitioned from all other nodes, but not from clients", needs: namespaces, strike: cutOff},
		{name: "cut-deaf", about: "a leader can send to the other nodes but cannot receive from them", needs: namespaces, strike: cutInbound},
		{name: "cut-mute", about: "a leader can receive from the other nodes but cannot send to them", needs: namespaces, strike: cutOutbound},
		{name: "cut-one", about: "a leader is partitioned from one other node", needs: namespaces, strike: cutOne},
		{name: "cut-all", about: "every node is partitioned from every other", needs: namespaces, strike: cutAll},
		{name: "cut-flapping", about: "a leader is partitioned and reconnected about once per second", needs: namespaces, strike: cutFlapping},
		{name: "delay", about: "every packet between nodes is delayed by 50 to 60 ms", needs: namespaces, strike: delayPackets},
		{name: "reorder", about: "packets between nodes are delayed by 1 to 30 ms and reordered", needs: namespaces, strike: reorderPackets},
		{name: "loss", about: "10% of the packets between nodes are lost", needs: namespaces, strike: dropPackets},
		{name: "disk-full", about: "a leader's disk is completely full", needs: disks, strike: diskFull},
		{name: "disk-low", about: "a leader's free disk space is below the minimum", needs: disks, strike: diskLow},
		{name: "disk-fails", about: "a leader's writes and syncs fail", needs: disks, strike: diskFails},
		{name: "disk-hangs", about: "a leader's writes and syncs hang", needs: disks, strike: diskHangs},
		{name: "disk-slow", about: "a leader's disk is limited to 20 writes per second", needs: throttle, strike: diskSlow},
		{name: "power-one", about: "a leader loses power, and its unsynced data is lost", needs: disks, strike: powerOne},
		{name: "power-majority", about: "a majority of the nodes lose power", needs: disks, strike: powerMajority},
		{name: "power-all", about: "all nodes lose power", needs: disks, strike: powerAll},
		{name: "clock-ahead", about: "a leader's clock jumps six days forward, then back", needs: clocks, strike: clockAhead},
		{name: "clock-back", about: "a leader's clock jumps one day back, then forward", needs: clocks, strike: clockBack},
		{name: "dns-gone", about: "no DNS resolver responds", needs: namespaces, strike: dnsOutage},
		{name: "remote-tarpit", about: "the next hop takes five seconds per message", strike: remoteTarpit},
		{name: "remote-silent", about: "the next hop accepts connections but never responds", strike: remoteSilent},
		{name: "remote-4xx", about: "the next hop defers all mail with 451", strike: remoteDefers},
		{name: "remote-closes", about: "the next hop receives messages but disconnects after the final dot for 30% of them", strike: remoteCloses},
		{name: "submitted-again", about: "1,000 clients are disconnected after the final dot and resubmit to another node, while two leaders are killed", strike: submitAgain, again: true},
		{name: "rolling-restart", about: "rolling restart of all nodes with SIGTERM", strike: rollingRestart},
		{name: "disk-wiped", about: "a leader loses its data, is refused by the cluster, and rejoins", strike: diskWiped},
		{name: "disk-damaged", about: "a bit is flipped in a file of a stopped leader", strike: diskDamaged},
		{name: "node-lags", about: "a node stays down until it needs a snapshot", strike: nodeLags, large: true},
		{name: "config-pushed", about: "a new configuration is applied to all nodes and then rolled back", strike: pushConfiguration},
		{name: "ca-exchanged", about: "the cluster CA is rotated on all nodes", strike: rotateCA},
		{name: "backed-up", about: "a backup is written and validated", strike: backUp},
		{name: "remote-away", about: "the next hop refuses connections; new mail must reach it within five seconds of its recovery", strike: remoteAway},
		{name: "upgraded", about: "rolling upgrade from an older binary (--old)", strike: upgrade, old: true},
		{name: "member-joins", about: "a new node joins, receives replicas and leaves", strike: memberJoins},
		{name: "member-moves", about: "a node is stopped and restarted at a different address", needs: namespaces, strike: memberMoves},
		{name: "member-replaced", about: "a leader's machine is lost, and a replacement takes over its name", needs: namespaces, strike: memberReplaced},
		{name: "restored", about: "all machines are lost, and a new cluster restores the queue from a backup", strike: restore, replacesCluster: true},
		{name: "recovered", about: "all nodes but one are lost; the survivor recovers the queue, and new nodes join", needs: namespaces, strike: recoverFromOne, replacesCluster: true},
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
