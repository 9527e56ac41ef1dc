package delegation

import (
	"context"
	"time"

	"quorumta/policy/providers"
	"quorumta/queue/event"
)

// Stage is how far a node got with a recipient. The numbers are sent between nodes and must not change.
type Stage uint8

// The stages, in the order of a delivery.
const (
	Routing     Stage = 0
	Connecting  Stage = 1
	Signing     Stage = 2
	Transaction Stage = 3
)

// Hop is the kind of next hop at which an attempt was made.
type Hop uint8

const (
	// Configured is a host that the administrator has named, such as a smarthost.
	Configured Hop = iota
	// Public is a host that was found through the recipient's DNS records.
	Public
	// Mailbox is a transport without hosts, such as an LMTP socket or a command.
	Mailbox
)

// IsBlock reports whether a public host's reply suggests that it has blocked or throttled our address.
func IsBlock(kind event.ErrorKind, class providers.Class) bool {
	if class.Scope == "" {
		return false
	}
	return class.BlamesUs() || !class.Scope.IsNarrow() || kind == event.ErrorGreeting
}

// The values of Cause.Key that are not destinations.
const (
	RoutingKey = "(routing)"
	SigningKey = "(signing)"
)

// Cause identifies the mail that a failure affects.
type Cause struct {
	// Key is the key of a destination, RoutingKey or SigningKey.
	Key string
	// Domain is the recipient's domain, or the sender's for SigningKey. It is "" if all mail is affected.
	Domain string
}

// Failure describes why the leader could not deliver.
type Failure struct {
	Cause Cause
	Stage Stage
	// Subject names the next hop, router or key, and Reason is the error or reply.
	Subject, Reason string
	// Summary is Reason without mail addresses, which may be shown with other messages and in alerts.
	Summary string
	// Variant separates failures with the same Cause, if one of them may be the same on all nodes while another
	// is not.
	Variant string
	// Public is set if a third party may be at fault, whose servers can fail at random.
	Public bool
	// Sporadic is set if the failure also occurs by chance, so that a single one says nothing about this node.
	Sporadic bool
	// Deferral is set if a sporadic failure is a negative reply, which is weighed against this node's deliveries.
	Deferral bool
	// StalledAt is when the session setup or transaction began, if it has timed out before the content.
	StalledAt time.Time
	// Sticky is set if new mail should go to the helper without a local attempt for a while.
	Sticky bool
	// Check, unless nil, reports whether the failure has ended, without sending mail.
	// A signing failure or a rejection after DATA has none, so only real mail or idleTTL ends its alert.
	Check func(context.Context) bool
	// CheckOften is set if Check limits its own cost, so that the time between two calls need not grow.
	CheckOften bool
}

// String returns the subject and the reason.
func (f *Failure) String() string { return f.Subject + ": " + f.Reason }

// IsPublic returns f.Public.
func (f *Failure) IsPublic() bool { return f.Public }
