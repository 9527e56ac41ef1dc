package event

// kinds holds the name and constructor of every kind, by number.
var kinds = [...]struct {
	name string
	make func() Event
}{
	KindBodyPart:     {"body_part", func() Event { return new(BodyPart) }},
	KindAccepted:     {"accepted", func() Event { return new(Accepted) }},
	KindAbandoned:    {"abandoned", func() Event { return new(Abandoned) }},
	KindClaimed:      {"claimed", func() Event { return new(Claimed) }},
	KindReturned:     {"returned", func() Event { return new(Returned) }},
	KindInDoubt:      {"in_doubt", func() Event { return new(InDoubt) }},
	KindDelivered:    {"delivered", func() Event { return new(Delivered) }},
	KindDeferred:     {"deferred", func() Event { return new(Deferred) }},
	KindFailed:       {"failed", func() Event { return new(Failed) }},
	KindExpired:      {"expired", func() Event { return new(Expired) }},
	KindWarned:       {"warned", func() Event { return new(Warned) }},
	KindExpanded:     {"expanded", func() Event { return new(Expanded) }},
	KindHeld:         {"held", func() Event { return new(Held) }},
	KindReleased:     {"released", func() Event { return new(Released) }},
	KindRemoved:      {"removed", func() Event { return new(Removed) }},
	KindRerouted:     {"rerouted", func() Event { return new(Rerouted) }},
	KindBounced:      {"bounced", func() Event { return new(Bounced) }},
	KindPruned:       {"pruned", func() Event { return new(Pruned) }},
	KindSwept:        {"swept", func() Event { return new(Swept) }},
	KindRetried:      {"retried", func() Event { return new(Retried) }},
	KindRenewed:      {"renewed", func() Event { return new(Renewed) }},
	KindSuspended:    {"suspended", func() Event { return new(Suspended) }},
	KindResumed:      {"resumed", func() Event { return new(Resumed) }},
	KindEntrySet:     {"noted", func() Event { return new(EntrySet) }},
	KindEntryDeleted: {"unnoted", func() Event { return new(EntryDeleted) }},
	KindEdited:       {"edited", func() Event { return new(Edited) }},

	KindBounceReceived:    {"bounce_received", func() Event { return new(BounceReceived) }},
	KindComplaintReceived: {"complaint_received", func() Event { return new(ComplaintReceived) }},
	KindDiscarded:         {"discarded", func() Event { return new(Discarded) }},
	KindAudited:           {"audited", func() Event { return new(Audited) }},
	KindResent:            {"resent", func() Event { return new(Resent) }},
	KindBounceCompleted:   {"bounce_ended", func() Event { return new(BounceCompleted) }},
	KindDismissed:         {"dismissed", func() Event { return new(Dismissed) }},
	KindTotalsCopied:      {"totals_copied", func() Event { return new(TotalsCopied) }},
	KindTotalsArchived:    {"totals_archived", func() Event { return new(TotalsArchived) }},
	KindEntriesFenced:     {"entries_fenced", func() Event { return new(EntriesFenced) }},
}

// String returns the kind's name as operators see it, such as "accepted" or "in_doubt".
func (k Kind) String() string {
	if int(k) < len(kinds) && kinds[k].make != nil {
		return kinds[k].name
	}
	return "unknown"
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
func (*InDoubt) Kind() Kind { return KindInDoubt }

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
func (*EntrySet) Kind() Kind { return KindEntrySet }

// Kind implements Event.
func (*EntryDeleted) Kind() Kind { return KindEntryDeleted }

// Kind implements Event.
func (*EntriesFenced) Kind() Kind { return KindEntriesFenced }

// Kind implements Event.
func (*BounceReceived) Kind() Kind { return KindBounceReceived }

// Kind implements Event.
func (*ComplaintReceived) Kind() Kind { return KindComplaintReceived }

// Kind implements Event.
func (*Discarded) Kind() Kind { return KindDiscarded }
