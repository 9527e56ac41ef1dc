// Package formatversion lists the format version that introduced each feature of the stored data and the cluster's
// protocols.
//
// A feature is used only once the cluster has reached its version. Until then, nodes can be downgraded to a release
// without it. Unqualified type names in the comments are those of queue/event.
package formatversion

// Newest is the latest format version that this binary supports. A member stops at an event of a later
// version, so such events are proposed only after every member supports them and the upgrade is finished.
//   - 1 is the first release.
//   - 4 and 5 add no events. From 4, nodes store large values in separate files; from 5, Raft appends use our
//     own framing.
//   - 7 adds certificates in the cluster map (cluster/control), taint markers in router data (mail.TaintBase),
//     header edits, per-recipient policy actions and deduplication keys.
//   - 8 adds journal reports, and bounces and complaints in the history.
//   - 9 adds retained content and recorded policy inputs.
//   - 10 adds no events. A failed leader is replaced before its lease has ended (PROTOCOL 26).
//   - 11 adds assigned applications, budgets for shared entries and idempotency keys, the DKIM signatures of a
//     delivery, encrypted content, and the numbered audit log.
//   - 12 adds dead letters and daily totals, and records bounces and resends in the history of the original message.
//   - 13 adds the retention of all failed mail of our own clients, and shows resent mail to its application.
//   - 14 adds operator actions on single recipients of a message, marks blind copies, and records dismissals,
//     the reason for a release and the outcome of an attempt whose recipients were removed. It also stores sandboxes.
//   - 15 records why a delivery is in doubt, and what became of each recipient. It also fences moves of shared entries.
const Newest = 15

// Released is the format version of the latest release, and the oldest at which this binary runs a cluster.
const Released = 14

// MinPeer is the format version that the binary of every other node must support. Data of any earlier version still
// opens.
const MinPeer = Released

// The first format version of each feature, oldest first.
const (
	// AttemptDetails stores InDoubt.Cause, Deferred.Firm and Attempt.Remark. Before it, event.Downgrade removes the first
	// two, and moves the remark into the reply's text.
	AttemptDetails = 15
	// PersonalPauses gives each person's pause or suspension of an application a shared entry of its own. Before it, an
	// application has at most one of each kind.
	PersonalPauses = 15
	// Drops stores Expanded.Effect and Delivered.Dropped, with which the totals count dropped and sandboxed recipients.
	// Before it, event.Downgrade removes them.
	Drops = 15
	// Credentials stores the credentials of applications as shared entries, and Client.Credential. Before it, none can be
	// added, and event.Downgrade removes the field.
	Credentials = 15
	// HopReroutes stores the routing overrides of next hops as shared entries. Before it, only domains can be rerouted.
	HopReroutes = 15
	// Fences adds EntriesFenced and EntrySet.FenceIndex. Before it, a delayed move of a shared entry cannot be stopped.
	Fences = 15
)
