package faults

import (
	"context"
	"errors"

	"quorumta/bench/inject"
)

// fault is a failure or operation that a round applies to a cluster.
type fault struct {
	name string
	// description describes the fault for the report.
	description string
	needs       requirement
	// inject injects the fault, holds it and reverts it. The round restarts any nodes that it leaves down.
	inject func(ctx context.Context, r *round) error
	// large marks a slow, data-heavy fault. It needs its own testbed, because a shard retains its log for
	// minutes after sending a snapshot.
	large bool
	// resubmits marks a fault in which clients resubmit. It needs its own testbed with deduplication.
	resubmits bool
	// oldBinary marks a fault that needs its own testbed, started with the older binary.
	oldBinary bool
	// replacesCluster marks a fault that bootstraps a new cluster. It needs its own testbed.
	replacesCluster bool
	// lingers marks a fault after which its victim leads no shard for a minute. It needs its own testbed.
	lingers bool
	// losesQuorum marks a fault during which a node keeps running without a quorum.
	losesQuorum bool
	// prepare, unless nil, changes the options of the fault's own testbed.
	prepare func(*Options)
	// expect holds the expectations of the month scenario.
	expect expectation
}

// needsOwnTestbed reports whether the fault cannot share a testbed with others.
func (f fault) needsOwnTestbed() bool {
	return f.large || f.resubmits || f.oldBinary || f.replacesCluster || f.lingers || f.prepare != nil
}

// requirement is a capability that a fault needs from the machine.
type requirement int

const (
	noRequirement   requirement = iota
	needsNamespaces             // network namespaces and a resolver
	needsDisks                  // disk images
	needsThrottle               // disk images that can be throttled
	needsClocks                 // shifting a process's clock
)

// missing returns why the requirement is not met, or nil if it is. A plain testbed has no namespaces or disk
// images.
func (r requirement) missing(plain bool) error {
	if plain && (r == needsNamespaces || r == needsDisks || r == needsThrottle) {
		return errors.New("the testbed has no network namespaces or dedicated file systems")
	}
	switch r {
	case needsNamespaces:
		return inject.NamespacesAvailable()
	case needsDisks:
		return inject.DisksAvailable()
	case needsThrottle:
		return errors.Join(inject.DisksAvailable(), inject.ThrottleAvailable())
	case needsClocks:
		return inject.ClocksAvailable()
	}
	return nil
}

// allFaults returns the definitions of all faults.
func allFaults() []fault {
	return append([]fault{
		{name: "kill-leader", description: "SIGKILL to a node that leads a shard", inject: killLeader},
		{name: "kill-follower", description: "SIGKILL to a node that leads no shard", inject: killFollower},
		{name: "kill-majority", description: "SIGKILL to a majority of the nodes", inject: killMajority, losesQuorum: true},
		{name: "kill-all", description: "SIGKILL to all nodes at once, followed by a restart", inject: killAll},
		{name: "pause-leader", description: "SIGSTOP to a leader until its lease has expired, then SIGCONT", inject: pauseLeader},
		{name: "pause-often", description: "repeated SIGSTOP to a leader, each for about the length of its lease", inject: pauseOften},
		{name: "cut-off", description: "a leader is partitioned from all other nodes, but not from clients", needs: needsNamespaces, inject: isolate},
		{name: "cut-deaf", description: "a leader can send to the other nodes but cannot receive from them", needs: needsNamespaces, inject: blockInbound},
		{name: "cut-mute", description: "a leader can receive from the other nodes but cannot send to them", needs: needsNamespaces, inject: blockOutbound},
		{name: "cut-one", description: "a leader is partitioned from one other node", needs: needsNamespaces, inject: partitionOne},
		{name: "cut-all", description: "every node is partitioned from every other", needs: needsNamespaces, inject: partitionAll, losesQuorum: true},
		{name: "cut-flapping", description: "a leader is partitioned and reconnected about once per second", needs: needsNamespaces, inject: partitionFlapping},
		{name: "delay", description: "every packet between nodes is delayed by 50 to 60 ms", needs: needsNamespaces, inject: delayPackets},
		{name: "reorder", description: "packets between nodes are delayed by 1 to 30 ms and reordered", needs: needsNamespaces, inject: reorderPackets},
		{name: "loss", description: "10% of the packets between nodes are lost", needs: needsNamespaces, inject: dropPackets},
		{name: "disk-full", description: "a leader's disk is completely full", needs: needsDisks, inject: diskFull},
		{name: "disk-low", description: "a leader's free disk space is below the minimum", needs: needsDisks, inject: diskLow},
		{name: "disk-fails", description: "a leader's writes and syncs fail", needs: needsDisks, inject: diskFails},
		{name: "disk-hangs", description: "a leader's writes and syncs hang", needs: needsDisks, inject: diskHangs},
		{name: "disk-slow", description: "a leader's disk is limited to 20 writes per second", needs: needsThrottle, inject: diskSlow, lingers: true},
		{name: "power-one", description: "a leader loses power, and its unsynced data is lost", needs: needsDisks, inject: powerOne},
		{name: "power-majority", description: "a majority of the nodes lose power", needs: needsDisks, inject: powerMajority, losesQuorum: true},
		{name: "power-all", description: "all nodes lose power", needs: needsDisks, inject: powerAll},
		{name: "clock-ahead", description: "a leader's clock jumps six days forward, then back", needs: needsClocks, inject: clockAhead},
		{name: "clock-back", description: "a leader's clock jumps one day back, then forward", needs: needsClocks, inject: clockBack},
		{name: "dns-gone", description: "no DNS resolver responds", needs: needsNamespaces, inject: dnsOutage},
		{name: "remote-tarpit", description: "the next hop takes five seconds per message", inject: remoteTarpit},
		{name: "remote-silent", description: "the next hop accepts connections but never responds", inject: remoteUnresponsive},
		{name: "remote-4xx", description: "the next hop defers all mail with 451", inject: remoteDefers},
		{name: "remote-closes", description: "the next hop receives messages but disconnects after the final dot for 30% of them", inject: remoteCloses},
		{
			name: "submitted-again", description: "1,000 clients are disconnected after the final dot and resubmit to another node, while two leaders are killed",
			inject: resubmitAcrossKills, resubmits: true,
		},
		{name: "rolling-restart", description: "rolling restart of all nodes with SIGTERM", inject: rollingRestart},
		{name: "disk-wiped", description: "a leader loses its data, is refused by the cluster, and rejoins", inject: diskWiped},
		{name: "disk-damaged", description: "a bit is flipped in a file of a stopped leader", inject: diskDamaged},
		{name: "node-lags", description: "a node stays down until it needs a snapshot", inject: nodeLags, large: true},
		{name: "config-pushed", description: "a new configuration is applied to all nodes and then rolled back", inject: pushConfiguration},
		{name: "ca-exchanged", description: "the cluster CA is rotated on all nodes", inject: rotateCA},
		{name: "backed-up", description: "a backup is written and validated", inject: backUp},
		{name: "remote-away", description: "the next hop refuses connections; new mail must reach it within five seconds of its recovery", inject: remoteDown},
		{name: "upgraded", description: "rolling upgrade from an older binary (--old)", inject: upgrade, oldBinary: true},
		{name: "member-joins", description: "a new node joins, receives replicas and leaves", inject: memberJoins},
		{name: "member-moves", description: "a node is stopped and restarted at a different address", needs: needsNamespaces, inject: memberMoves},
		{
			name: "member-replaced", description: "a leader's machine is lost, and a replacement takes over its name",
			needs: needsNamespaces, inject: memberReplaced,
		},
		{name: "restored", description: "all machines are lost, and a new cluster restores the queue from a backup", inject: restore, replacesCluster: true},
		{
			name: "recovered", description: "all nodes but one are lost; the survivor recovers the queue, and new nodes join",
			needs: needsNamespaces, inject: recoverFromOne, replacesCluster: true,
		},
	}, oneNodeFaults()...)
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

// Description returns the description of the named fault, or "" if there is none.
func Description(name string) string {
	for _, f := range allFaults() {
		if f.name == name {
			return f.description
		}
	}
	return ""
}
