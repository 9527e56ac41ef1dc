package api

import (
	"fmt"
	"slices"
	"strings"

	"quorumta/mail"
)

// This file describes what operators have done to a message, in the words that the commands and the web UI share.

// ResentOutcome is what has become of a recipient of a resent message.
type ResentOutcome string

// The outcomes.
const (
	ResentDelivered ResentOutcome = "delivered"
	ResentQueued    ResentOutcome = "queued"
	// ResentUnknown means that the history of the new message cannot be read, or that an attempt may have succeeded.
	ResentUnknown ResentOutcome = "unknown"
	ResentFailed  ResentOutcome = "failed"
)

// resentOutcomes lists the outcomes, best first, and resentPhrases has the words that introduce their recipients.
var (
	resentOutcomes = []ResentOutcome{ResentDelivered, ResentQueued, ResentUnknown, ResentFailed}
	resentPhrases  = map[ResentOutcome]string{
		ResentDelivered: "delivered to", ResentQueued: "still queued for", ResentUnknown: "possibly delivered to", ResentFailed: "not delivered to",
	}
)

// MayArrive reports whether another resend could cause a duplicate.
func (o ResentOutcome) MayArrive() bool { return o != "" && o != ResentFailed }

// Better returns the better of two outcomes, of which o may be "".
func (o ResentOutcome) Better(other ResentOutcome) ResentOutcome {
	if o == "" || slices.Index(resentOutcomes, other) < slices.Index(resentOutcomes, o) {
		return other
	}
	return o
}

// Resend is a message that an operator has queued by resending another.
type Resend struct {
	ID     mail.MessageID `json:"id"`
	At     Time           `json:"at"`
	By     string         `json:"by"`
	Reason string         `json:"why,omitempty"`
	// Recipients lists the addresses to which it was resent, and then the members of those that are aliases.
	Recipients []ResentRecipient `json:"recipients"`
}

// ResentRecipient is a recipient of a Resend. An alias has the worst outcome of its members.
type ResentRecipient struct {
	Address string        `json:"address"`
	Outcome ResentOutcome `json:"outcome"`
	// Indirect is set for the member of an alias, and for a blind copy.
	Indirect bool `json:"indirect,omitempty"`
}

// maxDescribedRecipients is the number of addresses that a description names for each outcome.
const maxDescribedRecipients = 3

// Describe returns the outcomes, as in "delivered to a@x.example; still queued for b@x.example".
func (r *Resend) Describe() string {
	var parts []string
	for _, outcome := range resentOutcomes {
		var addresses []string
		for _, to := range r.Recipients {
			if to.Outcome == outcome && !to.Indirect {
				addresses = append(addresses, to.Address)
			}
		}
		if len(addresses) == 0 {
			continue
		}
		part := resentPhrases[outcome] + " " + strings.Join(addresses[:min(len(addresses), maxDescribedRecipients)], ", ")
		if more := len(addresses) - maxDescribedRecipients; more > 0 {
			part += fmt.Sprintf(" and %d more", more)
		}
		parts = append(parts, part)
	}
	if len(parts) == 0 {
		return "outcome unknown"
	}
	return strings.Join(parts, "; ")
}
