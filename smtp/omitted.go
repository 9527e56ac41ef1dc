package smtp

import (
	"slices"
	"strings"

	"quorumta/mail"
	"quorumta/queue/event"
)

// The client controls the recipients that are rejected, so a message lists only maxOmitted of them, with at most
// maxOmittedBytes of each string.
const (
	maxOmitted      = 50
	maxOmittedBytes = 256
)

// omittedList holds the first recipients that a transaction has not queued, and counts the others.
type omittedList struct {
	listed        []event.OmittedRecipient
	unlistedCount uint32
}

// add appends a recipient, unless it is already listed. reply is "" if it was discarded.
func (l *omittedList) add(address, rule, reply string) {
	shorten := func(text string) string {
		return strings.Clone(strings.ToValidUTF8(text[:min(len(text), maxOmittedBytes)], ""))
	}
	x := event.OmittedRecipient{Address: shorten(address), Rule: rule, Reply: shorten(reply)}
	switch {
	case slices.Contains(l.listed, x):
	case len(l.listed) < maxOmitted:
		l.listed = append(l.listed, x)
	default:
		l.unlistedCount++
	}
}

// recordRejection remembers a rejected recipient. One beyond the recipient limit follows in another transaction, and is
// left out.
func (t *transaction) recordRejection(r *Rejection) {
	if r.Stage == stageRcpt && r.To[0] != "" && !strings.HasPrefix(r.Reply, "452 4.5.3") {
		t.rejected.add(r.To[0], r.Rule, r.Reply)
	}
}

// omittedRecipients returns the recipients that the client has named in vain. A recipient that was accepted at a
// second attempt is not among them.
func (t *transaction) omittedRecipients() omittedList {
	all := omittedList{unlistedCount: t.rejected.unlistedCount}
	for _, x := range t.rejected.listed {
		address, err := mail.ParseAddress(x.Address)
		if err != nil || !slices.Contains(t.recorded.givenRecipients, address) {
			all.listed = append(all.listed, x)
		}
	}
	for _, r := range t.discardedRecipients(false) {
		all.add(r.given.String(), r.rule, "")
	}
	return all
}
