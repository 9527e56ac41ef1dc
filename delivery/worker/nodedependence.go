package worker

import (
	"strings"

	"quorumta/delivery/activequeue"
	"quorumta/delivery/breaker"
	"quorumta/delivery/delegation"
	"quorumta/delivery/outcome"
	"quorumta/delivery/site"
	"quorumta/mail"
	"quorumta/policy/providers"
	"quorumta/queue/event"
)

// isNodeFailure reports whether the verdict of a delivery attempt is a failure that another node might not have. That
// is assumed of every temporary failure, unless it would be the same everywhere or another node would only evade it.
func isNodeFailure(v *outcome.Verdict, stage delegation.Stage, hop delegation.Hop) bool {
	switch {
	case v.Outcome != outcome.Deferred && v.Outcome != outcome.Failed:
		return false
	case stage == delegation.Signing:
		return v.Outcome == outcome.Deferred // a permanent failure is a property of the message
	case v.Reply.Code == 0:
		return true
	case mustWait(v, hop):
		return false
	case hop == delegation.Public:
		// Any other reply of a third party may be its policy, whatever the wording (RFC 3463, section 2).
		systemError := strings.HasPrefix(v.Reply.Enhanced, "4.3.") || strings.HasPrefix(v.Reply.Enhanced, "4.4.")
		return systemError && !delegation.IsBlock(v.Kind, v.Class)
	case stage == delegation.Connecting || v.HopRefused:
		return true
	case v.Reply.Transient():
		return !v.Class.Custom
	case hop == delegation.Mailbox:
		return !v.Class.Custom && strings.HasPrefix(v.Reply.Text, "HTTP 403") // the allow list may lack this node
	}
	category := breaker.Classify(v.Kind, v.Class, v.Reply)
	return category == breaker.Access || category == breaker.Unrecognized
}

// mustWait reports whether a reply is throttling, greylisting, a verdict on our reputation or a mailbox's limit.
func mustWait(v *outcome.Verdict, hop delegation.Hop) bool {
	switch v.Class.Meaning {
	case providers.Reputation, providers.Listed, providers.MailboxFull, providers.MailboxBusy, providers.TooManyRecipients:
		return true
	case providers.Later, "busy":
		if hop != delegation.Mailbox { // each node has its own local server
			return true
		}
	default:
		if breaker.Classify(v.Kind, v.Class, v.Reply) == breaker.Throttling {
			return true
		}
	}
	return v.Kind == event.ErrorQuota || strings.HasPrefix(v.Reply.Text, "HTTP 429")
}

// Ticket marks a job of the leader that helpers are to carry out.
type Ticket struct {
	delegation.Failure
	// verdicts holds the results of the leader's own attempt, and record commits them if no helper does better.
	// Both are nil if the leader made no attempt, because the failure was already known.
	verdicts []outcome.Verdict
	record   Recorder
	// site is the leader's destination, or nil, and refused is the value for Task.Refused.
	site    *site.Site
	refused map[uint32]mail.Reply

	// These fields are set if the leader lets helpers go first although it could try itself (turns.go).
	//
	// helpers lists those to ask. If none gets as far as the final dot, ownJob returns to site.
	helpers []string
	ownJob  *activequeue.Job
	// isTurn is set for a retry, and not for a trial. awaitsEvidence is set if the leader's breaker would not let it bounce.
	isTurn, awaitsEvidence bool
}

// recordTriedEverywhere tells the next hop's breaker that no node has delivered a recipient after the leader's attempt.
func (t *Ticket) recordTriedEverywhere(k breaker.Key) {
	if t.site != nil && t.verdicts != nil {
		t.site.Breaker().RecordTriedEverywhere(k)
	}
}

// EncodeVerdict returns the wire form of v.
func EncodeVerdict(v *outcome.Verdict, dependsOnNode bool) delegation.Verdict {
	return delegation.Verdict{
		Recipient: v.Recipient, Outcome: uint8(v.Outcome), Kind: v.Kind, Reply: v.Reply, Router: v.Router, MailboxUnreadFor: v.MailboxUnreadFor,
		Class: v.Class, RetrySoon: v.RetrySoon, HopRefused: v.HopRefused, DependsOnNode: dependsOnNode,
		Transmitted: v.Transmitted, Interrupted: v.Interrupted, Unacknowledged: v.Unacknowledged,
	}
}

// decodeVerdict is the inverse of EncodeVerdict.
func decodeVerdict(v *delegation.Verdict) outcome.Verdict {
	return outcome.Verdict{
		Recipient: v.Recipient, Outcome: outcome.Result(v.Outcome), Kind: v.Kind, Reply: v.Reply, Router: v.Router, MailboxUnreadFor: v.MailboxUnreadFor,
		Class: v.Class, RetrySoon: v.RetrySoon, HopRefused: v.HopRefused,
		Transmitted: v.Transmitted, Interrupted: v.Interrupted, Unacknowledged: v.Unacknowledged,
	}
}
