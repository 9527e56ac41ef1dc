package event

import (
	"fmt"
	"slices"

	"quorumta/mail"
	"quorumta/queue/codec"
)

// BounceLink links a failure to the bounces that report it, whose Accepted events are in the same group, and says
// whether the message is retained.
type BounceLink struct {
	Bounces IDList `json:"Bounces"`
	// Retain keeps the message's content until the bounces have reached the sender.
	Retain bool `json:"Retain"`
	// KeepFailed keeps the content until Discarded, with or without bounces, if the message has
	// Accepted.OwnClient. (Level 13.)
	KeepFailed bool `json:"KeepFailed,omitzero"`
}

// IDList is a comparable list of message IDs: their concatenation.
type IDList string

// idLength is the length of a message ID, in bytes.
const idLength = 20

// IDs returns the elements of the list.
func (l IDList) IDs() []mail.MessageID {
	var ids []mail.MessageID
	for id := range slices.Chunk([]byte(l), idLength) {
		ids = append(ids, mail.MessageID(id))
	}
	return ids
}

// Resent records that an operator has resent a message. It is the first event in the group that creates the
// copy, and is added to the history of the original, so that neither can happen without the other. (Level 12.)
type Resent struct {
	// OriginalID is the original, and CopyID the copy, which is in the same shard.
	OriginalID, CopyID mail.MessageID
	// Recipients are the recipients of the original to which the copy goes.
	Recipients []uint32
	// RejectIfResent rejects the group if an earlier Resent has one of the recipients.
	RejectIfResent bool
	By, Reason     string
}

// BounceCompleted records the result of a bounce for which the group's message is retained. Unless the bounce was
// delivered, the message becomes a dead letter. (Level 12.)
type BounceCompleted struct {
	Bounce    mail.MessageID
	Delivered bool
}

// Dismissed ends the retention that BounceLink.Retain began for the group's message. (Level 12.)
type Dismissed struct {
	// By is the operator, or "" if the message has expired or is evicted.
	By string `json:"By"`
	// Recorded adds the event, with Reason, to the message's history. (Level 14.)
	Recorded bool   `json:"Recorded,omitzero"`
	Reason   string `json:"Why,omitzero"`
	// Recipients, if set, ends the retention only for these. (Level 14.)
	Recipients []uint32 `json:"Recipients,omitzero"`
}

// BounceLinkOf returns the BounceLink of a Failed, Expired or Bounced event. It returns false for other events.
func BounceLinkOf(ev Event) (BounceLink, bool) {
	switch e := ev.(type) {
	case *Failed:
		return e.BounceLink, true
	case *Expired:
		return e.BounceLink, true
	case *Bounced:
		return e.BounceLink, true
	}
	return BounceLink{}, false
}

// LinkReports returns an outcome's group with the IDs of its DSNs recorded in the events that cause them: in the
// Notice of each failure, or in the Removed of a DSN that a merged one replaces. It does not modify the events of g.
func LinkReports(g Group, retain bool) Group {
	link := BounceLink{Retain: retain}
	for _, ev := range g.Events {
		switch e := ev.(type) {
		case *Accepted:
			link.Bounces += IDList(e.ID)
		case *Warned: // the DSN is a delay warning, and any failure in the group has none
			return g
		}
	}
	if link.Bounces == "" {
		return g
	}
	g.Events = slices.Clone(g.Events)
	for i, ev := range g.Events {
		g.Events[i] = withBounceLink(ev, link)
		if e, ok := ev.(*Removed); ok {
			linked := *e
			linked.MergedInto = link.Bounces.IDs()[0]
			g.Events[i] = &linked
		}
	}
	return g
}

// withBounceLink returns a copy of a failure event with its BounceLink replaced. It returns other events unchanged.
func withBounceLink(ev Event, link BounceLink) Event {
	switch e := ev.(type) {
	case *Failed:
		linked := *e
		linked.BounceLink = link
		return &linked
	case *Expired:
		linked := *e
		linked.BounceLink = link
		return &linked
	case *Bounced:
		linked := *e
		linked.BounceLink = link
		return &linked
	}
	return ev
}

// describeBounceLink encodes or decodes a BounceLink.
func describeBounceLink(f *codec.Fields, n *BounceLink) {
	codec.String(f, 1, &n.Bounces)
	f.Bool(2, &n.Retain)
	f.Bool(3, &n.KeepFailed)
	if !f.IsDecoding() {
		return
	}
	for _, id := range n.Bounces.IDs() {
		if canonical, err := mail.ParseMessageID(string(id)); err != nil || canonical != id {
			f.Fail(fmt.Errorf("%w: a bounce is %w", codec.ErrMalformed, mail.ErrBadID))
		}
	}
}

// Kind implements Event.
func (*Resent) Kind() Kind { return KindResent }

// fields encodes or decodes the event.
func (e *Resent) fields(f *codec.Fields) {
	describeMessageID(f, 1, &e.OriginalID)
	describeMessageID(f, 2, &e.CopyID)
	f.Uint32s(3, &e.Recipients)
	f.Bool(4, &e.RejectIfResent)
	codec.String(f, 5, &e.By)
	codec.String(f, 6, &e.Reason)
}

// Kind implements Event.
func (*BounceCompleted) Kind() Kind { return KindBounceCompleted }

// fields encodes or decodes the event.
func (e *BounceCompleted) fields(f *codec.Fields) {
	describeMessageID(f, 1, &e.Bounce)
	f.Bool(2, &e.Delivered)
}

// Kind implements Event.
func (*Dismissed) Kind() Kind { return KindDismissed }

// fields encodes or decodes the event.
func (e *Dismissed) fields(f *codec.Fields) {
	codec.String(f, 1, &e.By)
	f.Bool(2, &e.Recorded)
	codec.String(f, 3, &e.Reason)
	f.Uint32s(4, &e.Recipients)
}
