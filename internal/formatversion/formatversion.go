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
const Newest = 14

// MinPeer is the format version that the binary of every other node must support. Data of any earlier version still
// opens.
const MinPeer = 13

// The first format version of each feature, oldest first.
const (
	// DetailedErrors adds the error kinds after event.ErrorInternal.
	DetailedErrors = 3

	// ValueSeparation stores large values in separate files.
	ValueSeparation = 4

	// BLAKE3Digests allows BLAKE3 digests.
	BLAKE3Digests = 6

	// AdaptiveTimeout lets a leader request a longer heartbeat timeout from its followers. An older version would
	// forget its promise after a restart.
	AdaptiveTimeout = 7
	// ZoneMessages allows the messages that reduce traffic between zones.
	ZoneMessages = 7
	// Certificates records certificates, administrators and CAs in the cluster map.
	Certificates = 7
	// TaintMarkers allows taint markers in mail.Handling.Data, and mail.Handling.Vars.
	TaintMarkers = 7
	// PolicyActions allows Accepted.Header, Accepted.DedupKey, Accepted.Application, Accepted.PolicyActions and
	// Released.Recipients. An older member would stop at them, or send the message unedited or despite a hold.
	PolicyActions = 7
	// Recall allows the Recalled field, for a message that no other zone stored in time.
	Recall = 7

	// Journal allows Accepted.JournalReport, Accepted.Journal, BounceReceived and ComplaintReceived.
	Journal = 8

	// RetainedContent allows Accepted.RetainContent, Accepted.Resent, Accepted.Inputs and Discarded.
	RetainedContent = 9

	// EarlyElection lets a leader be elected while an earlier lease is valid (PROTOCOL 26). An older version would not
	// wait for that lease.
	EarlyElection = 10

	// Revocations makes every member enforce the list of revocations.
	Revocations = 11
	// LimitedAccess allows control.Access.Applications.
	LimitedAccess = 11
	// Encryption records encryption keys in the cluster map, and allows Accepted.Encryption and BodyPart.KeyID.
	Encryption = 11
	// PushedFiles lets files be pushed with a configuration.
	PushedFiles = 11
	// Audit allows Audited.
	Audit = 11
	// Applications stores Accepted.AssignedApplication, Application.Budgeted, EntrySet.Budget and Delivered.DKIM.
	// Before it, event.Downgrade removes them.
	Applications = 11

	// KeyedDigests makes a restricted witness expect keyed digests of configurations.
	KeyedDigests = 12
	// Privileges allows control.Access.Allow.
	Privileges = 12
	// Cordon allows control.Cordoned and control.Uncordoned.
	Cordon = 12
	// RaisedReplicas allows control.ReplicasRaised.
	RaisedReplicas = 12
	// PrivateItems allows control.Item.Private.
	PrivateItems = 12
	// RetiredKeys makes the cluster map remember keys that no data uses.
	RetiredKeys = 12
	// ClusterRetention makes every member obey the retention in the cluster map. Before it, a node uses its own
	// settings.
	ClusterRetention = 12
	// WorkingCopy lets a configuration carry its included files, which nodes unpack into their directories. An older
	// binary would ignore edits of those files.
	WorkingCopy = 12
	// EntryReplacement allows EntrySet.Replaces.
	EntryReplacement = 12
	// Totals allows Entry.Wall, TotalsCopied and TotalsArchived.
	Totals = 12
	// DeadLetters allows Resent, BounceCompleted and Dismissed, and stores a BounceLink and Removed.MergedInto. Before
	// it, event.Downgrade removes those two.
	DeadLetters = 12

	// ProtectedReroutes makes all nodes keep the protections of rerouted mail.
	ProtectedReroutes = 13
	// PartialPush makes all nodes accept forced reloads and partial pushes.
	PartialPush = 13
	// FailedMail allows Discarded.Failed, and stores Accepted.OwnClient, ResendOrigin.HasAssignedName and
	// BounceLink.KeepFailed. Before it, event.Downgrade removes those three.
	FailedMail = 13
	// FallbackQueue allows a fallback queue. An older binary would ignore its files.
	FallbackQueue = 13

	// SafeDefaults is supported only by releases with the present defaults.
	SafeDefaults = 14
	// Volume allows Entry.Measured.
	Volume = 14
	// RecipientActions allows actions on single recipients and Returned.Late. Before it, event.Downgrade removes
	// mail.Recipient.Copy, Accepted.Omitted, Delivered.OverridesRemoval, Edited.Removal, the reason for a release and
	// the record of a dismissal.
	RecipientActions = 14
	// Sandbox allows Accepted.Sandbox. An older member would deliver the message to its real recipients.
	Sandbox = 14
	// Pauses lets a team pause its application. An older member would keep delivering.
	Pauses = 14
	// ConfigurationReasons allows control.Item.Reason, and makes all nodes accept a reason for a push or a reload.
	ConfigurationReasons = 14
)
