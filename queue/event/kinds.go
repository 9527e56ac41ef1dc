package event

import "quorumta/mail"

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
}

// String returns the kind's name as operators see it, such as "accepted" or "in_doubt".
func (k Kind) String() string {
	if int(k) < len(kinds) && kinds[k].make != nil {
		return kinds[k].name
	}
	return "unknown"
}

// NewestVersion is the latest format version (level) that this binary supports. A member stops at an event of a later
// version, so such events are proposed only after every member supports them and the upgrade is finished.
//   - 1 is the first release.
//   - 4 and 5 add no events. From 4, nodes store large values in separate files; from 5, Raft appends use our
//     own framing (cluster.Options).
//   - 7 adds certificates in the cluster map (cluster/control), taint markers in router data (mail.TaintBase),
//     header edits, per-recipient policy actions and deduplication keys.
//   - 8 adds journal reports, and bounces and complaints in the history.
//   - 9 adds retained content and recorded policy inputs.
//   - 10 adds no events. A failed leader is replaced before its lease has ended (PROTOCOL 26).
//   - 11 adds assigned applications, budgets for shared entries and idempotency keys, the DKIM signatures of a
//     delivery, encrypted content, and the numbered audit log.
//   - 12 adds dead letters and daily totals, and records bounces and resends in the history of the original message.
//   - 13 adds the retention of all failed mail of our own clients, and shows resent mail to its application.
//   - 14 adds operator actions on single recipients of a message, marks blind copies, and records dismissals,
//     the reason for a release and the outcome of an attempt whose recipients were removed.
const NewestVersion = 14

// ApplicationsVersion is the first format version that stores Accepted.AssignedApplication, Application.Budgeted,
// EntrySet.Budget and Delivered.DKIM. Before it, Downgrade removes them.
const ApplicationsVersion = 11

// RetainedContentVersion is the first format version that allows Accepted.RetainContent, Accepted.Resent, Accepted.Inputs and
// Discarded.
const RetainedContentVersion = 9

// journalVersion is the first format version that allows Accepted.JournalReport, Accepted.Journal,
// BounceReceived and ComplaintReceived.
const journalVersion = 8

// policyActionsVersion is the first format version that allows Accepted.Header, Accepted.DedupKey,
// Accepted.Application, Accepted.PolicyActions and Released.Recipients. An older member would stop at them, or
// send the message unedited or despite a hold.
const policyActionsVersion = 7

// FormatVersion returns the format version that introduced the kind.
func (k Kind) FormatVersion() int {
	switch {
	case k >= KindResent:
		return DeadLettersVersion
	case k >= KindAudited:
		return AuditVersion
	case k >= KindDiscarded:
		return RetainedContentVersion
	case k >= KindBounceReceived:
		return journalVersion
	case k == KindExpanded:
		return 3 // in its current form; earlier versions never proposed it
	case k >= KindEntrySet:
		return 3
	case k >= KindSuspended:
		return 2
	}
	return 1
}

// RequiredVersion returns the format version that an event requires, based on its kind and the fields that it uses.
func RequiredVersion(e Event) int {
	if needsRecipientsVersion(e) {
		return RecipientsVersion
	}
	if a, ok := e.(*Accepted); ok {
		switch {
		case a.IsEncrypted():
			return EncryptionVersion
		case a.RetainContent, a.Resent != (ResendOrigin{}), a.Inputs != "":
			return RetainedContentVersion
		case a.JournalReport != "", a.Journal:
			return journalVersion
		case len(a.Header)+len(a.PolicyActions) > 0, a.DedupKey != (DedupKey{}), a.Application.Name != "":
			return policyActionsVersion
		case a.Digest.Algorithm != SHA256:
			return hashVersion
		case hasExtendedParameters(&a.Envelope):
			return 3
		}
	}
	if p, ok := e.(*BodyPart); ok && p.KeyID != 0 {
		return EncryptionVersion
	}
	if n, ok := e.(*EntrySet); ok && n.Replaces != "" {
		return rewriteVersion
	}
	if d, ok := e.(*Discarded); ok && d.Failed {
		return failedMailVersion
	}
	if r, ok := e.(*Rerouted); ok && r.Reason != "" {
		return 3
	}
	if r, ok := e.(*Released); ok && len(r.Recipients) > 0 {
		return policyActionsVersion
	}
	return e.Kind().FormatVersion()
}

// hasExtendedParameters reports whether an envelope uses TLS requirements, a priority or DELIVERBY, which need
// format version 3.
func hasExtendedParameters(e *mail.Envelope) bool {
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
func (*BounceReceived) Kind() Kind { return KindBounceReceived }

// Kind implements Event.
func (*ComplaintReceived) Kind() Kind { return KindComplaintReceived }

// Kind implements Event.
func (*Discarded) Kind() Kind { return KindDiscarded }
