//go:build mutations

package sim_test

import "fmt"

// edit replaces text that occurs exactly once in a file of the module. A bug's edit must lie within one
// function.
type edit struct{ file, old, new string }

// mutation is a bug that the simulation must find.
type mutation struct {
	name  string
	plant []edit
	pkg   string // package whose tests must detect it; "" for this one
	// run selects the tests that must detect it, and args are their flags.
	run  string
	args []string
	// violation is a regular expression for the failure that the bug must cause. Other failures do not count.
	violation string
}

// shortSchedule returns the flags that run only the random faults of one seed. Blocked disks are left out,
// because they can stall virtual time.
func shortSchedule(seed int, lasting string) []string {
	return []string{"-seed", fmt.Sprint(seed), "-seeds", "1", "-lasting", lasting, "-sleepless", "-noincident", "-nokeys"}
}

// preparations add declarations that bugs need outside a function body. They do not change behavior.
var preparations = []edit{{
	"cluster/transport/transport.go",
	"func (t *Transport) SetHeartbeatHandler(func(raft.RPC)) {}",
	"func (t *Transport) SetHeartbeatHandler(f func(raft.RPC)) { /* unused */ }\n\nvar beside sync.Map",
}}

// asynchronous handles heartbeats outside Raft's main loop, as Raft's own transport does.
var asynchronous = []edit{{
	"cluster/transport/transport.go",
	"/* unused */",
	"beside.Store(t, f)",
}, {
	"cluster/transport/serve.go",
	"\tselect {\n\tcase t.appends <- raft.RPC{Command: merged, RespChan: responses}:",
	"	to, rpc := t.appends, raft.RPC{Command: merged, RespChan: responses}\n	if f, ok := beside.Load(t); ok && isHeartbeat(merged) {\n		f.(func(raft.RPC))(rpc)\n		to = make(chan raft.RPC, 1)\n	}\n" +
		"	select {\n	case to <- rpc:",
}}

// mutations are the planted bugs. If the text of one no longer exists, the test fails, and the bug must be
// planted where its safety check has moved.
var mutations = []mutation{
	{
		name:      "no other replica is asked",
		violation: "NOT TAKEN OVER",
		plant:     []edit{{"delivery/worker/nodefailure.go", "	if p.o.Delegation.Send == nil {", "	if p.o.Delegation.Send != nil {"}},
		run:       "^TestSchedules$",
		args:      []string{"-seed", "5", "-seeds", "1", "-lasting", "1s", "-sleepless", "-nokeys"},
	},
	{
		// Two defenses: a stale leader has no lease, so its proposal never reaches Raft. The second defense
		// matters only if the process pauses between that check and Raft, which cannot happen in virtual time.
		name:      "asynchronous heartbeats",
		violation: "replicas of .* differ|the replica has diverged",
		plant: append([]edit{{
			"cluster/group/propose.go",
			"\tif err == nil && (!r.isActiveLeader(term) || !r.transfers.BeginProposal()) {",
			"	if err == nil && !r.transfers.BeginProposal() {",
		}}, asynchronous...),
		run: "^TestNothingIsWrittenInAnothersTerm$",
	},
	{
		name:      "asynchronous heartbeats, alone",
		violation: "answered beside the main loop",
		plant:     asynchronous,
		pkg:       "cluster/transport",
		run:       "^TestHeartbeatsGoThroughTheMainLoop$",
	},
	{
		name:      "an empty disk takes its old incarnation",
		violation: "is a member again after losing its data",
		plant: []edit{{
			"cluster/identity/identity.go",
			"		o.Incarnation = NewIncarnation()\n",
			"		o.Incarnation = o.Name\n",
		}},
		run: "^TestRebuiltMachineJoinsAsNewIncarnation$",
	},
	{
		name:      "a pushed map is ignored",
		violation: "the operator cannot replace n1 while n3 is down",
		plant: []edit{{
			"cluster/map.go",
			"m) && n.trustsMapOf(from.Name) {",
			"m) && member && n.trustsMapOf(from.Name) {",
		}},
		run: "^TestReturningNodeFormsQuorumWithNewMember$",
	},
	{
		name:      "patience that is promised and not kept",
		violation: "does not use the timeout that was promised",
		plant: []edit{{
			"cluster/group/timeout.go",
			"func (f timeoutFollower) ApplyTimeout() { f.setTimeouts(unscaled) }",
			"func (f timeoutFollower) ApplyTimeout() {}",
		}},
		pkg: "cluster/group",
		run: "^TestLeaderToleratesSilenceUpToAgreedTimeout$",
	},
	{
		name:      "patience that a restart forgets",
		violation: "are valid at the same time",
		plant: []edit{{
			"cluster/group/replica.go",
			"config.HeartbeatTimeout = g.timeoutPromise.Timeout()",
			"config.HeartbeatTimeout = g.o.HeartbeatTimeout",
		}},
		pkg: "cluster/group",
		run: "^TestNoTwoLeasesRun$",
	},
	{
		name:      "a leader that was elected early delivers before the earlier lease has ended",
		violation: "TWO LEADERS: ",
		plant: []edit{{
			"cluster/group/exclusive.go",
			"expired = time.After(time.Until(end))",
			"expired = time.After(0 * time.Until(end))",
		}},
		run: "^TestEarlyElectionLeavesOneDeliveringLeader$",
	},
	{
		name:      "a reopened replica forgets that it may sustain a lease",
		violation: "for an unknown leader",
		plant: []edit{{
			"cluster/group/replica.go",
			"r.promises.extend(\"\", r.noVoteBefore)",
			`r.promises.extend("", time.Now())`,
		}},
		pkg: "cluster/group",
		run: "^TestReopenedReplicaReportsUnknownPromises$",
	},
	{
		name:      "less patience asked for before the lease is shorter",
		violation: "but the follower waits only",
		plant: []edit{{
			"cluster/group/timeoutrequester.go",
			"\tl.lease.Shorten(timeout)\n",
			"",
		}},
		pkg: "cluster/group",
		run: "^TestLeaderCountsOnWhatIsKept$",
	},
	{
		name:      "fold reads the clock",
		violation: "replicas of .* differ",
		plant: []edit{{
			"queue/state/draft.go",
			"d.records = append(d.records, ap.encodeRecord(at, &ap.acceptedWithoutContent))",
			"d.records = append(d.records, ap.encodeRecord(time.Now(), &ap.acceptedWithoutContent))",
		}},
		run:  "^TestSchedules$",
		args: shortSchedule(1, "10s"),
	},
	{
		name:      "log cut before the state is flushed",
		violation: "has stopped on .*: (this replica is damaged|the replica's data ends at)",
		plant: []edit{{
			"cluster/group/fsmsnapshot.go",
			"	return m.fsm.o.Flush()\n",
			"	return nil\n",
		}, { // also disable the check that would notice
			"cluster/store/snapshot/sink.go",
			"state.Restoring() || durable < s.metadata.Index {",
			"state.Restoring() || durable > s.metadata.Index+1<<60 {",
		}},
		run: "^TestStatesSurvivePowerLoss$",
	},
	{
		name:      "an idle shard pins the content files of the others",
		violation: "disk usage: .* bytes of bulk files",
		plant: []edit{{
			"cluster/group/compact.go",
			"applied > snapshotIndex && !r.hasPendingSnapshot() {",
			"applied > snapshotIndex+1<<60 && !r.hasPendingSnapshot() {",
		}, {
			"cluster/store/bulk.go",
			"		case !moveEntries:\n",
			"		case !moveEntries || file > 0:\n",
		}},
		run:  "^TestSchedules$",
		args: shortSchedule(1, "10s"),
	},
	{
		name:      "claim without the term check",
		violation: `was decided in term \d+ and committed in term`,
		plant: []edit{{
			"queue/state/apply.go",
			"\tif ap.proposedTerm != ap.term && slices.ContainsFunc(g.Events, isBoundToTerm) {",
			"	if false && slices.ContainsFunc(g.Events, isBoundToTerm) {",
		}},
		run: "^TestOldDecisionsAreRefused$",
	},
	{
		name:      "vote answered before it is synced",
		violation: "replicas of .* differ|the replica has diverged",
		plant: []edit{{
			"cluster/store/raftlog/stable.go",
			`l.commit("write the Raft term or vote", batch, pebble.Sync)`,
			`l.commit("write the Raft term or vote", batch, pebble.NoSync)`,
		}},
		run: "^TestVotesAreKept$",
	},
	{
		name:      "snapshot without its applied index",
		violation: "replicas of .* differ",
		plant: []edit{{
			"cluster/store/snapshots.go",
			"\tlive.StreamPosition = snapshotHeader(view.header())\n",
			"	view.head.Applied = st.Durable()\n	live.StreamPosition = snapshotHeader(view.header())\n",
		}},
		run: "^TestSnapshotsAreNotFoldedAgain$",
	},
	{
		name:      "body dropped while a recipient is open",
		violation: "has no content",
		plant: []edit{{
			"queue/state/draft.go",
			"\tap.shard.counts.add(d.status.counts(sum, ap.shard.era))\n",
			"	ap.shard.counts.add(d.status.counts(sum, ap.shard.era))\n	if !d.isNew() && sum.InFlight == 0 {\n		for n := range d.status.parts {\n			ap.w.Delete(ap.key.Numbered(keys.Content, d.id, n))\n		}\n	}\n",
		}},
		run:  "^TestSchedules$",
		args: shortSchedule(1, "60s"),
	},
	{
		name:      "entries deleted while the disk has no room for those that replace them",
		violation: "waiting for: the replica has what the others have",
		plant: []edit{{
			"cluster/group/logstore.go",
			"\t\tif j.pausedForSpace() {\n\t\t\treturn errLowDiskSpace\n\t\t}\n\t\tj.replacingTail = true\n",
			"",
		}},
		pkg: "cluster/group",
		run: "^TestEntriesAreReplacedWhenThereIsRoom$",
	},
	{
		name:      "a message submitted again taken by another shard while its own has no second zone",
		violation: "want to wait for shard",
		plant: []edit{{
			"queue/dedup.go",
			"		case errors.Is(err, group.ErrNotLeader) && own.shouldWait(id):",
			"		case errors.Is(err, cluster.ErrOneZone) && !f.IsIdempotencyKey():\n		case errors.Is(err, group.ErrNotLeader) && own.shouldWait(id):",
		}},
		pkg: "queue",
		run: "^TestAHomeIsWaitedFor$",
	},
	{
		name:      "a failed withdrawal reported as a message that was not proposed",
		violation: "want an unknown outcome",
		plant: []edit{{
			"queue/leader/zones.go",
			`fmt.Errorf("%s: %v", msg, err)`,
			`fmt.Errorf("%s: %w", msg, err)`,
		}},
		pkg: "queue/leader",
		run: "^TestWhatWasNotWithdrawnWasProposed$",
	},
	{
		name:      "a message submitted again proposed while the first may still be withdrawn",
		violation: "could not be withdrawn.*want Abandoned",
		plant: []edit{{
			"queue/leader/commit.go",
			`if first := l.findOriginal(w.Group); first != "" {`,
			`if first := l.findOriginal(w.Group); first != "" && false {`,
		}},
		pkg: "queue/leader",
		run: "^TestWhatNobodyWasToldOfIsWithdrawn$",
	},
	{
		name:      "a message sent that was held after its claim",
		violation: "want ErrStale",
		plant: []edit{{
			"queue/state/query.go",
			"	if !ok || st.held || s.suspends(st.exemptEra) {",
			"	if !ok || s.suspends(st.exemptEra) {",
		}},
		pkg: "queue/leader",
		run: "^TestAHeldMessageIsNotSent$",
	},
	{
		name:      "the dot to an earlier host forgotten",
		violation: "would resend without recording a doubt",
		plant: []edit{{
			"queue/leader/attempttable.go",
			"\t\te.dotsSent--\n",
			"		e.dotsSent = 0\n",
		}},
		pkg: "queue/leader",
		run: "^TestTheDotToAnEarlierHostWasSent$",
	},
	{
		name:      "a claim returned while the lease of its leader may be valid",
		violation: "dot sent = true: committed",
		plant:     []edit{{"queue/leader/orphans.go", "&& !l.orphanResolution.exclusive {", "&& false {"}},
		pkg:       "queue/leader",
		run:       "^TestClaimIsNotReturnedWhileItsLeaseMayBeValid$",
	},
	{
		name:      "reports ended for a joint one that is not on record",
		violation: "a DSN was removed without being merged",
		plant: []edit{{
			"delivery/mergedsn.go",
			"	if err != nil || !replaced {",
			"	if err != nil && !replaced && false {",
		}},
		pkg: "delivery",
		run: "^TestReportsStayWithoutAJointOne$",
	},
	{
		name:      "the vote of an earlier term counted in the next",
		violation: "granted to a candidate that lacks an entry",
		plant: []edit{{
			"cluster/store/raftlog/stable.go",
			"\tif string(key) == voteTermKey {",
			"	if string(key) == voteTermKey && false {",
		}},
		pkg: "cluster/store",
		run: "^TestAVoteThatWasCutOffIsNone$",
	},
	{
		name:      "an answer that counts for the next append, too",
		violation: "an unacknowledged append was reported",
		plant: []edit{{
			"cluster/transport/serve.go",
			"		for range appends {\n",
			"		for range len(appends) + 1 {\n",
		}},
		pkg: "cluster/transport",
		run: "^TestAnAnswerCountsForOneAppend$",
	},
	{
		name:      "an append that is sent again taken for the next one",
		violation: "Raft received the range",
		plant: []edit{{
			"cluster/transport/serve.go",
			"next.PrevLogEntry != end.Index || ",
			"",
		}},
		pkg: "cluster/transport",
		run: "^TestWhatIsSentAgainStandsAlone$",
	},
	{
		name:      "a refused append taken for a stored one",
		violation: "want a failure",
		plant: []edit{{
			"cluster/transport/pipeline.go",
			"	*f.resp = resp\n	if !resp.Success || resp.Term != f.args.Term {",
			"	resp.Success = err == nil\n	*f.resp = resp\n	if !resp.Success || resp.Term != f.args.Term {",
		}},
		pkg: "cluster/transport",
		run: "^TestAFailedAppendEndsThePipeline$",
	},
}
