package event

import (
	"slices"
	"time"

	"quorumta/internal/encryption"
	"quorumta/mail"
	"quorumta/queue/codec"
)

// Kind is an event's number in the encoding. A number is never reused.
type Kind uint8

// The kinds of events.
const (
	KindBodyPart     Kind = 1
	KindAccepted     Kind = 2
	KindAbandoned    Kind = 3
	KindClaimed      Kind = 4
	KindReturned     Kind = 5
	KindInDoubt      Kind = 6
	KindDelivered    Kind = 7
	KindDeferred     Kind = 8
	KindFailed       Kind = 9
	KindExpired      Kind = 10
	KindWarned       Kind = 11
	KindExpanded     Kind = 12
	KindHeld         Kind = 13
	KindReleased     Kind = 14
	KindRemoved      Kind = 15
	KindRerouted     Kind = 16
	KindBounced      Kind = 17
	KindPruned       Kind = 18
	KindSwept        Kind = 19
	KindRetried      Kind = 20
	KindRenewed      Kind = 21
	KindSuspended    Kind = 22
	KindResumed      Kind = 23
	KindEntrySet     Kind = 24
	KindEntryDeleted Kind = 25
	KindEdited       Kind = 26

	KindBounceReceived    Kind = 27
	KindComplaintReceived Kind = 28
	KindDiscarded         Kind = 29
	KindAudited           Kind = 30
	KindResent            Kind = 31
	KindBounceCompleted   Kind = 32
	KindDismissed         Kind = 33
	KindTotalsCopied      Kind = 34
	KindTotalsArchived    Kind = 35
	KindEntriesFenced     Kind = 36
)

// Event is a pointer to one of this package's event structs, such as *Accepted or *Claimed.
type Event interface {
	// Kind returns the event's number in the encoding.
	Kind() Kind
	// fields encodes or decodes the event's fields.
	fields(f *codec.Fields)
}

// Entry is the payload of one Raft log entry.
type Entry struct {
	// Term is the term in which the leader made these decisions (PROTOCOL 14).
	Term uint64
	// Groups are applied or rejected independently.
	Groups []Group
	// Wall is the leader's wall-clock time, for the daily totals. Unlike the timestamps of groups, it goes back when
	// a clock is corrected. (Level 12.)
	Wall time.Time
	// Measured adds the size and the minute of new messages to the daily totals. (Level 14.)
	Measured bool
}

// Group is a list of events about one message, plus the DSNs that they cause. It is applied or rejected
// atomically.
type Group struct {
	// ID is the message. It is "" for Pruned, Discarded, Swept, Suspended and a Resumed for the whole shard.
	ID mail.MessageID
	// At is the time of the decision, in UTC and whole milliseconds.
	At time.Time
	// Events are applied in order.
	Events []Event
}

// Process identifies one run of a node. After a restart, the node knows nothing about the claims of its
// earlier runs.
type Process struct {
	Node string `json:"Node"`
	// Boot is a random number chosen when the process starts.
	Boot uint64 `json:"Boot"`
}

// Submitter identifies a submission. Together with the digest, it distinguishes a repeated proposal from an ID
// collision.
type Submitter struct {
	Process
	// Seq counts the submissions of the process.
	Seq uint64 `json:"Seq"`
}

// Client describes the client that submitted the message.
type Client struct {
	IP       string `json:"IP"`       // textual address, "" for our own DSNs
	Name     string `json:"Name"`     // verified reverse name, "" if none
	Helo     string `json:"Helo"`     // argument of EHLO, HELO or LHLO
	Login    string `json:"Login"`    // authenticated identity, "" if none
	Listener string `json:"Listener"` // name of the listener
	Protocol string `json:"Protocol"` // as in Received: SMTP, ESMTP, ESMTPS, … (RFC 3848)
	TLS      string `json:"TLS"`      // version and cipher suite, "" without TLS
	// Credential is the ID of the application's credential with which the client authenticated, or "". (Level 15.)
	Credential string `json:"Credential,omitzero"`
}

// Trace is the span context of the transaction that accepted the message
// (W3C Trace Context).
type Trace struct {
	TraceID [16]byte `json:"TraceID"`
	SpanID  [8]byte  `json:"SpanID"`
	Flags   byte     `json:"Flags"`
}

// BodyPart stores a part of content that is too large for one entry. Only Accepted turns the parts into a
// message.
type BodyPart struct {
	Submitter Submitter
	// N counts from 0. A repeated part is ignored.
	N uint32
	// Content is at most MaxPartBytes bytes before encryption.
	Content []byte
	// KeyID is the key that encrypts Content, and Size its length before. Both are 0 for plaintext. (Level 11.)
	KeyID encryption.KeyID
	Size  uint32
}

// Accepted creates a message.
type Accepted struct {
	// ID is the group's ID or, for a DSN or journal report in the group of the message that caused it, the
	// report's own ID.
	ID        mail.MessageID `json:"ID"`
	Submitter Submitter      `json:"Submitter"`
	Client    Client         `json:"Client"`
	Envelope  mail.Envelope  `json:"Envelope"`
	// HeaderID and Subject are the Message-ID and Subject header fields, each truncated to 256 bytes.
	HeaderID string `json:"HeaderID"`
	Subject  string `json:"Subject"` // encoded words may or may not be decoded
	// Size is the content's length in bytes, before any encryption.
	Size int64 `json:"Size"`
	// Digest is the hash of the content.
	Digest Digest `json:"Digest"`
	// Parts is the number of BodyParts; 0 means that Content holds the whole message.
	Parts   uint32 `json:"Parts"`
	Content []byte `json:"Content"`
	Trace   Trace  `json:"Trace"`
	// Rules names the policy rules that took effect.
	Rules []string `json:"Rules"`
	// Cause is the message that a DSN or journal report is about, and otherwise "".
	Cause mail.MessageID `json:"Cause"`
	// Due is the time of the first attempt.
	Due time.Time `json:"Due"`
	// Header lists edits to apply to the header; the content is stored as received. (Level 7.)
	Header []mail.HeaderEdit `json:"Header"`
	// PolicyActions are the per-recipient policy actions; later ones add to earlier ones. (Level 7.)
	PolicyActions []PolicyAction `json:"Treatments"`
	// DedupKey is the deduplication key, or zero if the message is not deduplicated. (Level 7.)
	DedupKey DedupKey `json:"Key"`
	// Application is set for mail submitted through the API. (Level 7.)
	Application Application `json:"Application"`
	// JournalReport is the ID of this message's journal report, whose Accepted is in the same group and has
	// Journal set. (Level 8.)
	JournalReport mail.MessageID `json:"JournalReport"`
	// Journal marks the journal report on Cause. It never expires. (Level 8.)
	Journal bool `json:"Journal"`
	// RetainContent retains the content after the message completes, until Discarded. (Level 9.)
	RetainContent bool `json:"Keep"`
	// Resent is set if an operator created this message by resending a completed one. (Level 9.)
	Resent ResendOrigin `json:"Resent"`
	// Inputs holds the other policy variables that the rules saw, encoded as policy.RecordedInput. It is "" unless a
	// client sent the message. (Level 9.)
	Inputs string `json:"Inputs"`
	// AssignedApplication is the application that a rule named, or that a derived message inherits; otherwise it is zero.
	// Use Owner to find the application of any message. (Level 11.)
	AssignedApplication mail.Application `json:"Assigned"`
	// Encryption is set by the leader, as the event enters the log. (Level 11.)
	Encryption Encryption `json:"Encryption,omitzero"`
	// OwnClient is set if the client has logged in, the policy lets it relay, or a rule names its application by
	// more than a sender address. A resent message inherits it. (Level 13.)
	OwnClient bool `json:"OwnClient,omitzero"`
	// Omitted lists up to 50 recipients that the client named, but that were rejected or discarded. MoreOmitted counts
	// the others. (Level 14.)
	Omitted     []OmittedRecipient `json:"Omitted,omitzero"`
	MoreOmitted uint32             `json:"MoreOmitted,omitzero"`
	// Sandbox restricts who may receive the message. Derived messages inherit it. (Level 14.)
	Sandbox Sandbox `json:"Sandbox,omitzero"`
}

// OmittedRecipient is a recipient that the client named, but that is not in the envelope. Reply is "" if it was discarded.
type OmittedRecipient struct {
	Address string `json:"Address"`
	Rule    string `json:"Rule"`
	Reply   string `json:"Reply"`
}

// SuppressionRule stands in for the name of a rule if a recipient is on its application's suppression list.
const SuppressionRule = "(suppressed)"

// ResendOrigin records the original of a resent message, the operator and the reason.
type ResendOrigin struct {
	OriginalID mail.MessageID `json:"Of"`
	By         string         `json:"By"`
	Reason     string         `json:"Why"`
	// HasAssignedName is set if the original has an AssignedName, which the copy then has too. (Level 13.)
	HasAssignedName bool `json:"Named,omitzero"`
}

// Application describes the API client that submitted a message, and its metadata.
type Application struct {
	// Name is the owner of the API key. The message's events are listed under it.
	Name string `json:"Name"`
	// RequestHash is a hash of the request. Reusing Accepted.DedupKey for a different request is an error.
	RequestHash DedupKey `json:"Said"`
	// KeyRetention is the minimum retention of the idempotency key.
	KeyRetention time.Duration `json:"Known"`
	// Tags are labels that the application attached to the message.
	Tags mail.Vars `json:"Tags"`
	// Budgeted charges the idempotency key to the application's own budget. (Level 11.)
	Budgeted bool `json:"Budgeted"`
}

// DedupKey is the deduplication key of a submission. A 128-bit hash is enough, because a deliberate collision harms
// only the client that sends it.
type DedupKey [16]byte

// PolicyAction is a policy rule's action on some recipients. It also applies to the recipients that they expand
// to.
type PolicyAction struct {
	// Recipients are ascending indexes into the envelope; empty means all.
	Recipients []uint32      `json:"Recipients"`
	Handling   mail.Handling `json:"Handling"`
	// Hold holds the recipients until an operator releases them.
	Hold bool `json:"Hold"`
	// Rule is the name of the rule.
	Rule string `json:"Rule"`
}

// AppliesTo reports whether the policy action applies to recipient n of the envelope.
func (t *PolicyAction) AppliesTo(n uint32) bool {
	if len(t.Recipients) == 0 {
		return true
	}
	_, found := slices.BinarySearch(t.Recipients, n)
	return found
}

// Abandoned cancels an ID whose client received 451 before the commit outcome was known (PROTOCOL 19). A later
// Accepted is rejected. If Accepted came first, Abandoned is rejected.
type Abandoned struct {
	Submitter Submitter
}

// Claimed assigns the recipients to one process for one delivery attempt.
type Claimed struct {
	// Number is the attempt's number within the message, from 1.
	Number     uint32
	Recipients []uint32
	By         Process
	// Delegation is set if another node makes the attempt for that process.
	Delegation Delegation
}

// Returned ends an attempt that sent no final dot. The recipients are pending again, and the retry schedule
// does not advance.
type Returned struct {
	Number     uint32    `json:"Number"`
	Recipients []uint32  `json:"Recipients"`
	Due        time.Time `json:"Due"`
	Reason     string    `json:"Why"`
	// Late only records in the history that the attempt has not reached recipients that an operator removed during
	// it. (Level 14.)
	Late bool `json:"Late,omitzero"`
}

// InDoubt ends an attempt whose outcome cannot be determined: the final dot may have been sent. The recipients
// are pending again.
type InDoubt struct {
	Number     uint32   `json:"Number"`
	Recipients []uint32 `json:"Recipients"`
	By         Process  `json:"By"`
	// Term is the term of the claim.
	Term uint64    `json:"Term"`
	Due  time.Time `json:"Due"`
	// Hold holds the message until an operator releases it.
	Hold bool `json:"Hold"`
	// Withdrawn means that the message went out although its client received a temporary failure. There is no
	// attempt number, and applying the event fills in Recipients. (Level 7.)
	Withdrawn bool `json:"Withdrawn"`
	// Cause is why the outcome is unknown. CauseBefore also works for older events. (Level 15.)
	Cause DoubtCause `json:"Cause,omitzero"`
}

// Attempt describes a delivery attempt.
type Attempt struct {
	// Number is Claimed.Number, or 0 if nothing was claimed.
	Number    uint32     `json:"Number"`
	Node      string     `json:"Node"`
	Router    string     `json:"Router"`
	Transport string     `json:"Transport"`
	Host      string     `json:"Host"` // name of the remote host
	IP        string     `json:"IP"`
	TLS       string     `json:"TLS"` // version, cipher suite, and how the peer was verified
	Reply     mail.Reply `json:"Reply"`
	// Duration is the time from the claim to the outcome.
	Duration time.Duration `json:"Took"`
	// Remark is our own comment on a negative Reply. Quote also works for older events. (Level 15.)
	Remark string `json:"Remark,omitzero"`
}

// ErrorKind classifies a failed attempt, for retry rules and host status tracking.
type ErrorKind uint8

// The kinds of errors.
const (
	ErrorNone      ErrorKind = 0
	ErrorRouting   ErrorKind = 1 // no route, DNS failed
	ErrorConnect   ErrorKind = 2 // unreachable; in older events also refused or timed out
	ErrorTLS       ErrorKind = 3
	ErrorTimeout   ErrorKind = 4 // the host stopped responding during a session
	ErrorLost      ErrorKind = 5 // the host closed the connection
	ErrorGreeting  ErrorKind = 6 // 4xx or 5xx greeting, or reply to EHLO
	ErrorSender    ErrorKind = 7 // to MAIL
	ErrorRecipient ErrorKind = 8 // to RCPT
	ErrorContent   ErrorKind = 9 // to DATA or the final dot
	ErrorInternal  ErrorKind = 10
	// Kinds that were added in format version 3.
	ErrorRefused        ErrorKind = 11 // connection refused
	ErrorConnectTimeout ErrorKind = 12 // connection timed out
	ErrorAuth           ErrorKind = 13 // authentication failed
	ErrorTLSRequired    ErrorKind = 14 // TLS is required but not offered
	ErrorQuota          ErrorKind = 15 // a local mailbox is full
)

// Delivered completes those of the recipients that are still queued, even if a later attempt has claimed them:
// a host has accepted the message.
type Delivered struct {
	Recipients []uint32 `json:"Recipients"`
	Attempt    Attempt  `json:"Attempt"`
	// DKIM lists the signatures that this relay added, as "SELECTOR._domainkey.DOMAIN" separated by spaces, or is
	// Unsigned. It is "" if the format version could not record them.
	DKIM string `json:"DKIM"`
	// OverridesRemoval also completes as delivered the recipients that an operator has removed or bounced since their claim,
	// even if the message has left the queue. (Level 14.)
	OverridesRemoval bool `json:"Prevails,omitzero"`
	// Dropped counts the recipients as dropped, because Attempt.IsDiscard. (Level 15.)
	Dropped bool `json:"Dropped,omitzero"`
}

// Unsigned is the value of Delivered.DKIM for a message that got no signature.
const Unsigned = "-"

// Deferred schedules a retry after an attempt or, if the attempt's Number is 0, postpones unclaimed
// recipients. With ErrorNone the retry schedule does not advance.
type Deferred struct {
	Recipients []uint32  `json:"Recipients"`
	Attempt    Attempt   `json:"Attempt"`
	Error      ErrorKind `json:"Error"`
	Due        time.Time `json:"Due"`
	// Firm makes Due the earliest time of the next transmission, which only Retried brings forward. (Level 15.)
	Firm bool `json:"Firm,omitzero"`
}

// Failed fails recipients permanently. The Accepted of its DSN, if any, is in the same group. Like Deferred
// and Expired, it applies to pending recipients if the attempt's Number is 0.
type Failed struct {
	Recipients []uint32
	Attempt    Attempt
	Error      ErrorKind
	// BounceLink names the bounces. (Level 12.)
	BounceLink BounceLink
}

// Expired fails recipients whose retry period is over.
type Expired struct {
	Recipients []uint32
	Attempt    Attempt
	Error      ErrorKind
	// BounceLink names the bounces. (Level 12.)
	BounceLink BounceLink
}

// Warned records a delay warning. The Accepted of its DSN is in the same group.
type Warned struct {
	Recipients []uint32
	// Step counts the warnings, from 1.
	Step uint32
}

// Expanded replaces a recipient with others: the targets of an alias or list, or the recipient plus an archive
// copy. (Level 3.)
type Expanded struct {
	Recipient uint32
	Children  []Child
	Router    string
	// ExpectedCount is the expected number of recipients, or 0 for any. A mismatch means a concurrent expansion, and
	// the event is rejected.
	ExpectedCount uint32
	// More keeps the recipient pending, because further Expanded events follow.
	More bool
	// IntentionallyEmpty confirms that Children is intentionally empty.
	IntentionallyEmpty bool
	// Handling applies to every child that is not SkipHandling.
	Handling mail.Handling
	// Effect is set in the last part, if that is empty or the work of a sandbox. (Level 15.)
	Effect ExpansionEffect
}

// Child is a recipient that results from an expansion.
type Child struct {
	mail.Recipient
	// Item is an alias's "|command" or "/file" target, or "". If it is set, the address is the alias.
	Item string
	// SkipHandling exempts this child from Expanded.Handling.
	SkipHandling bool
}

// Name returns the child's address, or the command or file that its alias names.
func (c *Child) Name() string {
	if c.Item != "" {
		return c.Item
	}
	return c.Address.String()
}

// Held prevents a message from being claimed.
type Held struct {
	By     string `json:"By"`
	Reason string `json:"Why"`
	// Recipients, if set, holds only these. One that is in flight is held when its attempt ends. (Level 14.)
	Recipients []uint32 `json:"Recipients,omitzero"`
}

// Released ends a hold and releases the recipients that are held individually.
type Released struct {
	By string `json:"By"`
	// Recipients, if set, releases only these; a hold on the whole message remains. (Level 7.)
	Recipients []uint32 `json:"Recipients"`
	// KeepRecipientHolds leaves the recipients held that are held individually. (Level 7.)
	KeepRecipientHolds bool `json:"Own"`
	// Exempt also frees Recipients from a hold on the whole message, which passes to the other queued recipients.
	// (Level 14.)
	Exempt bool `json:"Exempt,omitzero"`
	// Reason is the operator's reason. (Level 14.)
	Reason string `json:"Why,omitzero"`
}

// Retried makes the pending recipients due. A held message stays held.
type Retried struct {
	By  string    `json:"By"`
	Due time.Time `json:"Due"`
	// Recipients, if set, retries only these. (Level 14.)
	Recipients []uint32 `json:"Recipients,omitzero"`
}

// Removed deletes a message from the queue without a DSN.
type Removed struct {
	By     string
	Reason string
	// Withdrawn means that the client received a temporary failure. The event is rejected if a resubmission has
	// been acknowledged since. (Level 7.)
	Withdrawn bool
	// MergedInto is the DSN that takes the place of this one. It may have been merged in turn. (Level 12.)
	MergedInto mail.MessageID
}

// Bounced fails the queued recipients at an operator's request. The Accepted of the DSN is in the same group.
type Bounced struct {
	By     string `json:"By"`
	Reason string `json:"Why"`
	// BounceLink names the bounces. (Level 12.)
	BounceLink BounceLink `json:"Notice"`
	// Recipients, if set, bounces only these. (Level 14.)
	Recipients []uint32 `json:"Recipients,omitzero"`
}

// Rerouted overrides the routers with a list of hosts; an empty list ends the override. Why requires level 3.
type Rerouted struct {
	By     string   `json:"By"`
	Hosts  []string `json:"Hosts"`
	Reason string   `json:"Why"`
	// Recipients, if set, reroutes only these. (Level 14.)
	Recipients []uint32 `json:"Recipients,omitzero"`
}

// Edited changes a message's recipients at an operator's request. (Level 3.)
type Edited struct {
	By     string `json:"By"`
	Reason string `json:"Why"`
	// Drop lists queued recipients to remove without a DSN.
	Drop []uint32 `json:"Drop"`
	// Add lists the new recipients.
	Add []Addition `json:"Add"`
	// ExpectedCount is the expected number of recipients. A mismatch means a concurrent change, and the event is
	// rejected.
	ExpectedCount uint32 `json:"Count"`
	// Removal marks the drops of "queue remove", which the history shows as removals. (Level 14.)
	Removal bool `json:"Removal,omitzero"`
}

// Addition is a recipient that an operator adds.
type Addition struct {
	mail.Recipient
	// Replaces is 1 + the index of the recipient that this one replaces, or 0. Replacements for the same
	// recipient are adjacent.
	Replaces uint32 `json:"Instead"`
}

// Pruned deletes the history of the messages that completed on one day.
type Pruned struct {
	// Day counts from 1970-01-01, UTC.
	Day uint32
}

// Discarded deletes the retained content of up to MaxDiscarded of the oldest messages that completed before a
// time. (Level 9.)
type Discarded struct {
	Before time.Time
	// Failed selects the messages that BounceLink.KeepFailed retains, instead of the others. (Level 13.)
	Failed bool
}

// MaxDiscarded must never change, or replicas would diverge.
const MaxDiscarded = 1000

// Swept deletes the parts of unfinished uploads. It is rejected if one of them no longer exists.
type Swept struct {
	IDs []mail.MessageID
}

// Renewed prevents an unfinished upload from being swept.
type Renewed struct {
	Submitter Submitter
}

// Suspended prevents all queued messages of the shard from being claimed: they come from a backup and may have
// been delivered since. Messages accepted later are not affected. (Level 2.)
type Suspended struct {
	By string
	// Backup is when the backup was taken.
	Backup time.Time
}

// Resumed exempts the group's message from Suspended or, if the group has no ID, ends the suspension. Held
// messages stay held. (Level 2.)
type Resumed struct {
	By string `json:"By"`
	// Reason is the operator's reason. (Level 14.)
	Reason string `json:"Why,omitzero"`
}

// MaxPartBytes is the maximum size of the Content of a BodyPart or an Accepted, before any encryption.
const MaxPartBytes = 256 << 10
