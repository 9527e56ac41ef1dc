package worker

import (
	"strings"
	"time"

	"quorumta/delivery/internal/breaker"
	"quorumta/delivery/internal/delegation"
	"quorumta/delivery/outcome"
	"quorumta/internal/policy/providers"
)

// misconfigured is the status code for "system incorrectly configured" (RFC 3463).
const misconfigured = "4.3.5"

// isNodeFailure reports whether the verdict of a delivery attempt is a failure that another node might not have.
// It never does so for a reply that rates our address or our volume, since another node would only evade it.
func isNodeFailure(v *outcome.Verdict, stage delegation.Stage, hop delegation.Hop) bool {
	switch {
	case v.What != outcome.Deferred && v.What != outcome.Failed:
		return false
	case stage == delegation.Signing:
		return v.What == outcome.Deferred // a permanent failure is a property of the message
	case v.Reply.Code == 0:
		return true
	case hop == delegation.Public:
		return false
	case v.Class.Meaning == providers.Reputation || v.Class.Meaning == providers.Listed:
		return false
	}
	category := breaker.Classify(v.Kind, v.Class, v.Reply)
	switch {
	case category == breaker.Throttling:
		return false
	case stage == delegation.Connecting || v.HopRefused:
		return true
	case hop == delegation.Mailbox:
		// An HTTP server's allow list may lack this node, or a command may not be installed on it.
		return !v.Class.Custom && (strings.HasPrefix(v.Reply.Text, "HTTP 403") || v.Reply.Enhanced == misconfigured)
	case category == breaker.Unrecognized:
		return v.Reply.Permanent()
	}
	return category == breaker.Access
}

// Ticket marks a job of the leader that helpers are to carry out.
type Ticket struct {
	delegation.Failure
	// verdicts holds the results of the leader's own attempt, and record commits them if no helper does better.
	// Both are nil if the leader made no attempt, because the failure was already known.
	verdicts []outcome.Verdict
	record   Recorder
}

// Recorder commits verdicts, and returns when a recipient is next due or the zero time.
type Recorder func([]outcome.Verdict) time.Time

// EncodeVerdict returns the wire form of v.
func EncodeVerdict(v *outcome.Verdict, dependsOnNode bool) delegation.Verdict {
	return delegation.Verdict{
		Recipient: v.Recipient, What: uint8(v.What), Kind: v.Kind, Reply: v.Reply, Router: v.Router, Unread: v.Unread,
		Class: v.Class, Soon: v.Soon, HopRefused: v.HopRefused, DependsOnNode: dependsOnNode,
	}
}

// decodeVerdict is the inverse of EncodeVerdict.
func decodeVerdict(v *delegation.Verdict) outcome.Verdict {
	return outcome.Verdict{
		Recipient: v.Recipient, What: outcome.Result(v.What), Kind: v.Kind, Reply: v.Reply, Router: v.Router, Unread: v.Unread,
		Class: v.Class, Soon: v.Soon, HopRefused: v.HopRefused,
	}
}
