package delegation

import (
	"context"
	"strings"
	"time"

	"quorumta/delivery/internal/breaker"
	"quorumta/delivery/outcome"
	"quorumta/internal/policy/providers"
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

// misconfigured is the status code for "system incorrectly configured" (RFC 3463).
const misconfigured = "4.3.5"

// DependsOnNode reports whether the verdict of a delivery attempt is a failure that another node might not have.
// It never does so for a reply that rates our address or our volume, since another node would only evade it.
func DependsOnNode(v *outcome.Verdict, stage Stage, hop Hop) bool {
	switch {
	case v.What != outcome.Deferred && v.What != outcome.Failed:
		return false
	case stage == Signing:
		return v.What == outcome.Deferred // a permanent failure is a property of the message
	case v.Reply.Code == 0:
		return true
	case hop == Public:
		return false
	case v.Class.Meaning == providers.Reputation || v.Class.Meaning == providers.Listed:
		return false
	}
	category := breaker.Classify(v.Kind, v.Class, v.Reply)
	switch {
	case category == breaker.Throttling:
		return false
	case stage == Connecting || v.HopRefused:
		return true
	case hop == Mailbox:
		// An HTTP server's allow list may lack this node, or a command may not be installed on it.
		return !v.Class.Custom && (strings.HasPrefix(v.Reply.Text, "HTTP 403") || v.Reply.Enhanced == misconfigured)
	case category == breaker.Unrecognized:
		return v.Reply.Permanent()
	}
	return category == breaker.Access
}

// IsBlock reports whether a public host's reply suggests that it has blocked or throttled our address.
func IsBlock(kind event.ErrorKind, class providers.Class) bool {
	if class.Scope == "" {
		return false
	}
	return class.Blames() || !class.Scope.Narrow() || kind == event.ErrorGreeting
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
	// Sticky is set if new mail should go to the helper without a local attempt for a while.
	Sticky bool
	// Check, unless nil, reports whether the failure has ended, without sending mail.
	Check func(context.Context) bool
}

// String returns the subject and the reason.
func (f *Failure) String() string { return f.Subject + ": " + f.Reason }

// IsPublic returns f.Public.
func (f *Failure) IsPublic() bool { return f.Public }

// Ticket marks a job of the leader that helpers are to carry out.
type Ticket struct {
	Failure
	// Verdicts holds the results of the leader's own attempt, and Record commits them if no helper does better.
	// Both are nil if the leader made no attempt, because the failure was already known.
	Verdicts []outcome.Verdict
	Record   Recorder
}

// Recorder commits verdicts, and returns when a recipient is next due or the zero time.
type Recorder func([]outcome.Verdict) time.Time
