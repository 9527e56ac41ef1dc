package event

import "quorumta/mail"

// kinds are name and maker of every kind, by number.
var kinds = [...]struct {
	name string
	make func() Event
}{
	KindBodyPart:  {"body_part", func() Event { return new(BodyPart) }},
	KindAccepted:  {"accepted", func() Event { return new(Accepted) }},
	KindAbandoned: {"abandoned", func() Event { return new(Abandoned) }},
	KindClaimed:   {"claimed", func() Event { return new(Claimed) }},
	KindReturned:  {"returned", func() Event { return new(Returned) }},
	KindDoubted:   {"in_doubt", func() Event { return new(Doubted) }},
	KindDelivered: {"delivered", func() Event { return new(Delivered) }},
	KindDeferred:  {"deferred", func() Event { return new(Deferred) }},
	KindFailed:    {"failed", func() Event { return new(Failed) }},
	KindExpired:   {"expired", func() Event { return new(Expired) }},
	KindWarned:    {"warned", func() Event { return new(Warned) }},
	KindExpanded:  {"expanded", func() Event { return new(Expanded) }},
	KindHeld:      {"held", func() Event { return new(Held) }},
	KindReleased:  {"released", func() Event { return new(Released) }},
	KindRemoved:   {"removed", func() Event { return new(Removed) }},
	KindRerouted:  {"rerouted", func() Event { return new(Rerouted) }},
	KindBounced:   {"bounced", func() Event { return new(Bounced) }},
	KindPruned:    {"pruned", func() Event { return new(Pruned) }},
	KindSwept:     {"swept", func() Event { return new(Swept) }},
	KindRetried:   {"retried", func() Event { return new(Retried) }},
	KindRenewed:   {"renewed", func() Event { return new(Renewed) }},
	KindSuspended: {"suspended", func() Event { return new(Suspended) }},
	KindResumed:   {"resumed", func() Event { return new(Resumed) }},
	KindNoted:     {"noted", func() Event { return new(Noted) }},
	KindUnnoted:   {"unnoted", func() Event { return new(Unnoted) }},
	KindEdited:    {"edited", func() Event { return new(Edited) }},

	KindBounceReceived:    {"bounce_received", func() Event { return new(BounceReceived) }},
	KindComplaintReceived: {"complaint_received", func() Event { return new(ComplaintReceived) }},
	KindDiscarded:         {"discarded", func() Event { return new(Discarded) }},
}

// String is the kind's name as operators see it: "accepted", "in_doubt".
func (k Kind) String() string {
	if int(k) < len(kinds) && kinds[k].make != nil {
		return kinds[k].name
	}
	return "unknown"
}

// Newest is the newest level of the format that this program knows. A level is
// a set of kinds: a member of a lower one stops at events of a higher one, so
// these are proposed only once every member has reported to know them and the
// upgrade was finished. Level 1 is what was first released. Levels 4 and 5 have no events
// of their own: from 4 on nodes keep large values in files of their own, from 5 on appends
// go in frames of ours (cluster.Options). From 7 on the cluster's map knows certificates
// (cluster/control), what routers say for later ones has marks (mail.Marks), and
// messages are accepted with changes to their headers, with what rules say of
// single recipients, and with keys by which they are known when they come again. From 8 on
// messages have journal reports, and bounces and complaints are in their histories. From 9 on the
// content of ended messages can be kept, and what rules were shown is on record.
const Newest = 9

// KeptContent is the level of the format from which on Accepted.Keep, Accepted.Resent and
// Accepted.Inputs may be set, and Discarded proposed.
const KeptContent = 9

// reportedMail is the level of the format from which on Accepted.JournalReport and
// Accepted.Journal may be set, and BounceReceived and ComplaintReceived proposed.
const reportedMail = 8

// ruledMail is the level of the format from which on Accepted.Header, Accepted.Key,
// Accepted.Application, Accepted.Treatments and Released.Recipients may be set. A member of a lower one would
// stop at them, and would send the message unchanged, or one that is held.
const ruledMail = 7

// Level is the level of the format that the kind belongs to.
func (k Kind) Level() int {
	switch {
	case k >= KindDiscarded:
		return KeptContent
	case k >= KindBounceReceived:
		return reportedMail
	case k == KindExpanded:
		return 3 // as it is now; none was proposed before
	case k >= KindNoted:
		return 3
	case k >= KindSuspended:
		return 2
	}
	return 1
}

// LevelOf is the level of the format that an event needs: that of its kind, or
// of fields that it has and older programs do not know.
func LevelOf(e Event) int {
	if a, ok := e.(*Accepted); ok {
		switch {
		case a.Keep, a.Resent != (Resent{}), a.Inputs != "":
			return KeptContent
		case a.JournalReport != "", a.Journal:
			return reportedMail
		case len(a.Header)+len(a.Treatments) > 0, a.Key != (Key{}), a.Application.Name != "":
			return ruledMail
		case a.Digest.By != SHA256:
			return hashLevel
		case wishes(&a.Envelope):
			return 3
		}
	}
	if r, ok := e.(*Rerouted); ok && r.Why != "" {
		return 3
	}
	if r, ok := e.(*Released); ok && len(r.Recipients) > 0 {
		return ruledMail
	}
	return e.Kind().Level()
}

// wishes reports whether an envelope has what the first levels have no fields for.
func wishes(e *mail.Envelope) bool {
	return e.RequireTLS || e.TLSOptional || e.Priority != 0 || !e.DeliverBy.IsZero()
}

// Kind implements Event.
func (*BodyPart) Kind() Kind { return KindBodyPart }

// Kind implements Event.
func (*Accepted) Kind() Kind { return KindAccepted }

// Kind implements Event.
func (*Abandoned) Kind() Kind { return KindAbandoned }

// Kind implements Event.
func (*Claimed) Kind() Kind { return KindClaimed }

// Kind implements Event.
func (*Returned) Kind() Kind { return KindReturned }

// Kind implements Event.
func (*Doubted) Kind() Kind { return KindDoubted }

// Kind implements Event.
func (*Delivered) Kind() Kind { return KindDelivered }

// Kind implements Event.
func (*Deferred) Kind() Kind { return KindDeferred }

// Kind implements Event.
func (*Failed) Kind() Kind { return KindFailed }

// Kind implements Event.
func (*Expired) Kind() Kind { return KindExpired }

// Kind implements Event.
func (*Warned) Kind() Kind { return KindWarned }

// Kind implements Event.
func (*Expanded) Kind() Kind { return KindExpanded }

// Kind implements Event.
func (*Held) Kind() Kind { return KindHeld }

// Kind implements Event.
func (*Released) Kind() Kind { return KindReleased }

// Kind implements Event.
func (*Retried) Kind() Kind { return KindRetried }

// Kind implements Event.
func (*Removed) Kind() Kind { return KindRemoved }

// Kind implements Event.
func (*Bounced) Kind() Kind { return KindBounced }

// Kind implements Event.
func (*Rerouted) Kind() Kind { return KindRerouted }

// Kind implements Event.
func (*Pruned) Kind() Kind { return KindPruned }

// Kind implements Event.
func (*Swept) Kind() Kind { return KindSwept }

// Kind implements Event.
func (*Renewed) Kind() Kind { return KindRenewed }

// Kind implements Event.
func (*Suspended) Kind() Kind { return KindSuspended }

// Kind implements Event.
func (*Resumed) Kind() Kind { return KindResumed }

// Kind implements Event.
func (*Edited) Kind() Kind { return KindEdited }

// Kind implements Event.
func (*Noted) Kind() Kind { return KindNoted }

// Kind implements Event.
func (*Unnoted) Kind() Kind { return KindUnnoted }

// Kind implements Event.
func (*BounceReceived) Kind() Kind { return KindBounceReceived }

// Kind implements Event.
func (*ComplaintReceived) Kind() Kind { return KindComplaintReceived }

// Kind implements Event.
func (*Discarded) Kind() Kind { return KindDiscarded }
