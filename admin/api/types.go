package api

import (
	"encoding/json"
	"time"

	"quorumta/mail"
	"quorumta/queue/summary"
)

// Time is a time that is formatted as RFC 3339 in UTC with milliseconds. Fields tagged omitzero omit the zero
// time.
type Time struct{ time.Time }

const timeFormat = "2006-01-02T15:04:05.000Z"

// MarshalText implements encoding.TextMarshaler.
func (t Time) MarshalText() ([]byte, error) { return []byte(t.UTC().Format(timeFormat)), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (t *Time) UnmarshalText(b []byte) error {
	v, err := time.Parse(time.RFC3339, string(b))
	t.Time = v
	return err
}

// DigestRequest requests replica digests. Deep adds a hash of the whole state.
type DigestRequest struct {
	Deep bool `json:"deep,omitempty"`
}

// Digest is the response to "cluster digest".
type Digest struct {
	Shards []ShardDigest `json:"shards"`
}

// ShardDigest compares a shard's replicas.
type ShardDigest struct {
	ID       uint16          `json:"id"`
	Replicas []ReplicaDigest `json:"replicas"`
}

// ReplicaDigest is one replica's digest: equal Applied must mean equal Chain.
type ReplicaDigest struct {
	Node    string `json:"node"`
	Applied uint64 `json:"applied"`
	Chain   string `json:"chain"`
	SHA256  string `json:"sha256,omitempty"`
	Error   string `json:"error,omitempty"`
}

// Equal reports whether all replicas responded, and those at the same log index as their shard's first replica
// agree with it.
func (d Digest) Equal() bool {
	for _, s := range d.Shards {
		for i, r := range s.Replicas {
			first := s.Replicas[0]
			if r.Error != "" || (i > 0 && r.Applied == first.Applied && (r.Chain != first.Chain || r.SHA256 != first.SHA256)) {
				return false
			}
		}
	}
	return true
}

// DrainRequest drains a node. Force does so even if that would delay mail.
type DrainRequest struct {
	Node  string `json:"node"`
	Force bool   `json:"force,omitempty"`
}

// TransferRequest moves the leadership of a shard to a node.
type TransferRequest struct {
	Shard uint16 `json:"shard"`
	Node  string `json:"node"`
}

// TokenRequest requests a token that lets one node join.
type TokenRequest struct {
	// LifetimeSeconds is the validity period; 0 means a day.
	LifetimeSeconds int64 `json:"life_seconds,omitempty"`
}

// TokenResponse lets one node join.
type TokenResponse struct {
	Token   string `json:"token"`
	Expires Time   `json:"expires"`
	// NoSigner means that no responsive member has the CA key, without which the token cannot be used.
	NoSigner bool `json:"no_signer,omitempty"`
}

// RemoveRequest removes a member. Force does so even if a majority of the others is not alive.
type RemoveRequest struct {
	Node string `json:"node"`
	// Ensure makes the request succeed if the node is not a member.
	Ensure bool `json:"ensure,omitempty"`
	Force  bool `json:"force,omitempty"`
}

// ShardsRequest sets the number of shards that accept new mail; 0 means one per member.
type ShardsRequest struct {
	Count int `json:"count"`
}

// Action is an operator's action on messages.
type Action string

// The actions.
const (
	ActionHold    Action = "hold"
	ActionRelease Action = "release"
	ActionRetry   Action = "retry"
	ActionRemove  Action = "remove"
	// ActionResume releases a message that is suspended because it was restored.
	ActionResume Action = "resume"
)

// ListRequest requests a page of queued messages.
type ListRequest struct {
	Selection
	Cursor string `json:"cursor,omitempty"`
	// Limit is at most 1,000; 0 means 100.
	Limit int `json:"limit,omitempty"`
	// WaitReasons adds wait reasons to the recipients of the first 100 messages.
	WaitReasons bool `json:"waits,omitempty"`
	// WithDrops also searches the drop directories of all nodes.
	WithDrops bool `json:"drop_directories,omitempty"`
	// At, if set, requests the queue as it was at that time. All messages then have wait reasons.
	At *Time `json:"at,omitempty"`
}

// ListResponse is a page of messages.
type ListResponse struct {
	Messages []Message `json:"messages"`
	Cursor   string    `json:"cursor,omitempty"`
	// Drops is the selected mail that is not in the queue yet, if the request has WithDrops.
	Drops *DropReport `json:"drop_directories,omitempty"`
	// Stale lists shards that responded without a leader.
	Stale []uint16 `json:"stale,omitempty"`
}

// Message is a queued message.
type Message struct {
	ID mail.MessageID `json:"id"`
	At Time           `json:"at"`
	// State is due, deferred, held or in_flight.
	State    string `json:"state"`
	From     string `json:"from"`
	Size     int64  `json:"size"`
	HeaderID string `json:"header_id,omitempty"`
	Subject  string `json:"subject,omitempty"`
	Client   string `json:"client,omitempty"`
	// Owner is the application that the message belongs to.
	Owner      string         `json:"owner,omitempty"`
	Cause      mail.MessageID `json:"cause,omitempty"`
	Held       bool           `json:"held,omitempty"`
	HeldBy     string         `json:"held_by,omitempty"`
	HeldReason string         `json:"held_why,omitempty"`
	// Restored means that it comes from a backup and awaits release.
	Restored   bool        `json:"restored,omitempty"`
	Attempts   uint32      `json:"attempts"`
	Recipients []Recipient `json:"recipients"`
}

// Recipient is a recipient and its delivery state.
type Recipient struct {
	Address string `json:"address"`
	// State is pending, in_flight, delivered, failed, expired, removed, bounced, dropped, sandboxed, expanded, or held
	// (by a rule or by HeldBy, until an operator releases it).
	State string `json:"state"`
	Due   *Time  `json:"due,omitempty"`
	Tries uint32 `json:"tries,omitempty"`
	// Error, Host and Reply describe the last failure. FirstFailed and LastFailed are the times of the first
	// and last failure.
	Error       string `json:"error,omitempty"`
	Host        string `json:"host,omitempty"`
	Reply       string `json:"reply,omitempty"`
	Remark      string `json:"remark,omitempty"`
	FirstFailed *Time  `json:"first_failed,omitempty"`
	LastFailed  *Time  `json:"last_failed,omitempty"`
	// Warned counts the delay warnings.
	Warned uint32 `json:"warned,omitempty"`
	// WaitReason is why the recipient is waiting, if requested.
	WaitReason *WaitReason `json:"waits,omitempty"`
	// Route is its current route, if requested, as a Trace of package delivery/explain.
	Route json.RawMessage `json:"route,omitempty"`
	// InDoubtAttempts counts the attempts that ended in doubt.
	InDoubtAttempts uint32 `json:"doubts,omitempty"`
	// PolicyActions are the policy actions that apply to it.
	PolicyActions []PolicyAction `json:"treatments,omitempty"`
	// HeldBy and HeldReason are set if an operator holds this recipient alone.
	HeldBy     string `json:"held_by,omitempty"`
	HeldReason string `json:"held_why,omitempty"`
	// ReroutedTo lists the next hops to which an operator has rerouted it.
	ReroutedTo []string `json:"rerouted_to,omitempty"`
	// Index is its index in the queue, which only the node knows.
	Index uint32 `json:"-"`
}

// WaitReason is why a recipient has not been delivered, and what comes next.
type WaitReason struct {
	// The kind of reason, such as release, answer, routing, site, connection, host, time or sweep.
	// Until is when it ends, if known.
	Kind   string `json:"for"`
	Until  *Time  `json:"until,omitempty"`
	Reason string `json:"why,omitempty"`
	// Pause is set if the suspension that it waits for is a team's pause.
	Pause bool `json:"pause,omitempty"`
	// Rule and Step identify the retry rule applied to the last failure. Expires is when a failure becomes
	// permanent.
	Rule    string `json:"rule,omitempty"`
	Step    string `json:"step,omitempty"`
	Expires *Time  `json:"expires,omitempty"`
	// When the sender will get a delay warning.
	WarnAt *Time `json:"warns,omitempty"`
}

// ShowRequest requests one message. Routes adds its recipients' routes.
type ShowRequest struct {
	ID     mail.MessageID `json:"id"`
	Routes bool           `json:"routes,omitempty"`
	// At, if set, requests the message as it was at that time.
	At *Time `json:"at,omitempty"`
}

// ShowResponse is a message and its history. Message is nil once the message has been completed.
type ShowResponse struct {
	Message *Message `json:"message,omitempty"`
	History []Event  `json:"history"`
	// Recipients holds the state of each recipient, also of a completed message.
	Recipients []RecipientState `json:"recipients,omitempty"`
	// Notification is set if a recipient has failed. Backups and past states omit it.
	Notification *Notification `json:"notification,omitempty"`
	// Bounces lists the IDs of its bounces, whether or not they were delivered.
	Bounces []mail.MessageID `json:"bounces,omitempty"`
	// RetainedUntil is the time until which a completed message can be resent.
	RetainedUntil *Time `json:"kept_until,omitempty"`
	// Resends lists the messages that resulted from resending it, and from resending those, oldest first.
	Resends []Resend `json:"resends,omitempty"`
	// Stale holds the message's shard if it responded without a leader, so that the newest events may be missing.
	Stale []uint16 `json:"stale,omitempty"`
}

// RecipientState is the state of a recipient, as a search tests it.
type RecipientState struct {
	Address string `json:"address"`
	// State is due, deferred, sending, in doubt, held, delivered, failed, expired, bounced, removed, dropped, sandboxed or
	// expanded.
	State summary.State `json:"state"`
	// AfterDelivery is set if it was bounced by a DSN that arrived later, and not by an operator.
	AfterDelivery bool `json:"after_delivery,omitempty"`
	// Replaces is the alias or edited recipient that it results from.
	Replaces string `json:"replaces,omitempty"`
	// ReplacedBy is the address that an operator has put in its place. State is then expanded.
	ReplacedBy string `json:"replaced_by,omitempty"`
	// MayBeDelivered is set if the outcome of an attempt is unknown, although State is neither delivered nor in doubt.
	MayBeDelivered bool `json:"may_be_delivered,omitempty"`
	// MayBeDuplicate is set if it has got the message, possibly twice. Doubt is the cause of either, or of State.
	MayBeDuplicate bool          `json:"may_be_duplicate,omitempty"`
	Doubt          summary.Doubt `json:"doubt,omitempty"`
	// Reason says why it has got no mail although nothing has failed.
	Reason string `json:"why,omitempty"`
	// Caught is set for the mailbox of a sandbox, which receives the mail of other recipients.
	Caught bool `json:"caught,omitempty"`
	// Merged is set if the message is a bounce that was removed because it has been merged with others.
	Merged bool `json:"merged,omitempty"`
	// Copy is set for a blind copy that the relay has added.
	Copy bool `json:"copy,omitempty"`
	// Resent is the best outcome of the resends to its address, if there are any.
	Resent ResentOutcome `json:"resent,omitempty"`
	// Tries counts the attempts that have a result. The other fields describe the last one.
	Tries     int    `json:"tries"`
	Replied   *Time  `json:"replied,omitempty"`
	Transport string `json:"transport,omitempty"`
	Host      string `json:"host,omitempty"`
	Reply     string `json:"reply,omitempty"`
	Remark    string `json:"remark,omitempty"`
	Error     string `json:"error,omitempty"`
}

// ActionRequest applies an action to one message or, without ID, to the selected messages.
type ActionRequest struct {
	Action Action `json:"act"`
	Target
	// Recipients restricts a release to these recipients, which are held individually. Other actions do not accept
	// it.
	Recipients []string `json:"recipients,omitempty"`
	RecipientMatch
	// Retry also makes the released recipients due. It applies to the release of a message by its ID.
	Retry bool `json:"retry,omitempty"`
	// All must be set if there is neither an ID nor a selection.
	All bool `json:"all,omitempty"`
	Operation
}

// BounceRequest returns one message or, without ID, the selected messages to their senders.
type BounceRequest struct {
	Target
	RecipientMatch
	All bool `json:"all,omitempty"`
	Operation
}

// RerouteRequest overrides the next hops of one message or, without ID, of the selected messages. Empty Hosts
// restores normal routing.
type RerouteRequest struct {
	Target
	RecipientMatch
	// Retry also makes the rerouted recipients due. It requires ID.
	Retry bool     `json:"retry,omitempty"`
	All   bool     `json:"all,omitempty"`
	Hosts []string `json:"hosts,omitempty"`
	Operation
}

// EditRequest changes the recipients of a message.
type EditRequest struct {
	ID mail.MessageID `json:"id"`
	// Drop lists the recipients to remove, and Add those to add.
	Drop    []string      `json:"drop,omitempty"`
	Add     []string      `json:"add,omitempty"`
	Replace []Replacement `json:"replace,omitempty"`
	Operation
}

// Replacement replaces one recipient address with another.
type Replacement struct {
	Old string `json:"old"`
	New string `json:"new"`
}

// ResumeRequest releases all messages that are suspended because they were restored.
type ResumeRequest struct {
	By     string `json:"by"`
	Reason string `json:"why,omitempty"`
}

// Event is one event in a message's history. An event about several recipients appears once for each.
type Event struct {
	Event     string         `json:"event"`
	At        Time           `json:"at"`
	ID        mail.MessageID `json:"id,omitempty"`
	Recipient string         `json:"recipient,omitempty"`
	Term      uint64         `json:"term,omitempty"`
	Node      string         `json:"node,omitempty"`
	Attempt   uint32         `json:"attempt,omitempty"`
	// Helper is the node that made a claimed attempt in place of Node.
	Helper string `json:"helper,omitempty"`
	// Doubt is the cause of an "in_doubt" event.
	Doubt summary.Doubt `json:"doubt,omitempty"`
	// The details of a delivery attempt.
	*AttemptDetails
	Due *Time `json:"due,omitempty"`
	// The author of an operator's action, and the reason.
	By     string `json:"by,omitempty"`
	Reason string `json:"why,omitempty"`
	// The details of a message's acceptance.
	*Acceptance

	// Into lists the recipients from an expansion or edit, and Hosts the next hops from a reroute.
	Into  []string `json:"into,omitempty"`
	Hosts []string `json:"hosts,omitempty"`

	// ResentAs is the copy that a "resent" event has queued.
	ResentAs mail.MessageID `json:"resent_as,omitempty"`

	// Entry is the shared entry that was set or removed.
	Entry *SharedEntry `json:"note,omitempty"`
	// Rejection holds the details of a "refused" event, which belongs to no message.
	Rejection *Rejection `json:"refusal,omitempty"`
}

// SharedEntry is a shared key-value entry set by an operator, such as a suspension.
type SharedEntry struct {
	Key   string `json:"key"`
	Value string `json:"value,omitempty"`
	Until *Time  `json:"until,omitempty"`
}

// AttemptDetails describes a delivery attempt.
type AttemptDetails struct {
	Router    string `json:"router,omitempty"`
	Transport string `json:"transport,omitempty"`
	Host      string `json:"host,omitempty"`
	IP        string `json:"ip,omitempty"`
	TLS       string `json:"tls,omitempty"`
	Reply     string `json:"reply,omitempty"`
	// Remark is the relay's own comment on Reply.
	Remark string `json:"remark,omitempty"`
	// DKIM lists the signatures that were added to a delivered message, as the DNS names of their keys separated
	// by spaces, or is Unsigned. It is absent if they were not recorded.
	DKIM string `json:"dkim,omitempty"`
	// DurationMS is the time from claim to outcome in milliseconds.
	DurationMS int64 `json:"took_ms,omitempty"`
	// Error is the kind of error, such as "connect".
	Error string `json:"error,omitempty"`
	// Status is the status of a received bounce, such as "5.1.1". Host is then its reporter, IP the client
	// that submitted it, and Reply its reason.
	Status string `json:"status,omitempty"`
	// FinalRecipient is the address that bounced, if the mail was forwarded.
	FinalRecipient string `json:"final_recipient,omitempty"`
	// FeedbackType is the type of a received complaint, such as "abuse".
	FeedbackType string `json:"feedback_type,omitempty"`
}

// Unsigned is the value of AttemptDetails.DKIM for a message that got no signature.
const Unsigned = "none"

// Acceptance describes a message as it was accepted.
type Acceptance struct {
	From     string   `json:"from"`
	To       []string `json:"to"`
	Size     int64    `json:"size"`
	Digest   string   `json:"digest"` // in hexadecimal: SHA-256, or BLAKE3 with the prefix "blake3:"; "" if the content is encrypted or the caller is not an admin
	HeaderID string   `json:"header_id,omitempty"`
	Subject  string   `json:"subject,omitempty"`

	// Omitted lists the first recipients that were rejected or discarded, and MoreOmitted counts the others.
	Omitted     []OmittedRecipient `json:"omitted,omitempty"`
	MoreOmitted int                `json:"more_omitted,omitempty"`
	// Sandbox is set if a sandbox restricts who receives the message.
	Sandbox *Sandbox `json:"sandbox,omitempty"`

	// Client, Helo, Protocol and Login identify the submitting client.
	Client   string `json:"client,omitempty"`
	Helo     string `json:"helo,omitempty"`
	Protocol string `json:"protocol,omitempty"`
	Login    string `json:"login,omitempty"`
	// Credential is the ID of the application's credential that the client has used, if any.
	Credential string `json:"credential,omitempty"`

	// Owner is the application that the message belongs to: a name, login:NAME, client:ADDRESS or system:relay.
	Owner string `json:"owner,omitempty"`
	// Application and Tags are set for mail sent through the HTTP API.
	Application string            `json:"application,omitempty"`
	Tags        map[string]string `json:"tags,omitempty"`

	Priority int `json:"priority,omitempty"`
	// DeliverBy is the delivery deadline (RFC 2852). If Return is set, mail that misses it is bounced.
	DeliverBy *Time `json:"deliver_by,omitempty"`
	Return    bool  `json:"return,omitempty"`

	// Rules lists the policy rules that applied at acceptance, and Header their header changes, as "-Name" for a
	// removed field and "+Name: value" for an added one.
	Rules  []string `json:"rules,omitempty"`
	Header []string `json:"header,omitempty"`
	// PolicyActions are the policy actions for individual recipients.
	PolicyActions []PolicyAction `json:"treatments,omitempty"`
	// ResentOf is the original message if an operator resent it as this one. The event names the operator.
	ResentOf mail.MessageID `json:"resent_of,omitempty"`

	Trace string         `json:"trace,omitempty"`
	Cause mail.MessageID `json:"cause,omitempty"`
	// JournalReport is this message's journal report to an archive. Journal means that this message is the
	// journal report for Cause.
	JournalReport mail.MessageID `json:"journal_report,omitempty"`
	Journal       bool           `json:"journal,omitempty"`
}
