package event

import (
	"slices"
	"strings"
	"time"
)

// Derivation is the reason why the relay generates one message from another.
type Derivation uint8

// The derivations.
const (
	// AsDSN is a bounce, a delay warning or a success notification. It has the null sender.
	AsDSN Derivation = iota + 1
	// AsJournal is a journal report. Only a message from a client gets one.
	AsJournal
	// AsResend is a copy of a completed message, requested by an operator.
	AsResend
)

// doubleBounceIDPrefix starts the Message-ID of a double bounce. The mark is part of the content, so it
// survives a content filter or another relay that hands the message back.
const doubleBounceIDPrefix = "<double-bounce."

// isDSNID reports whether id has the format of the Message-ID of our other DSNs, "<queueID.kind.microseconds@host>".
func isDSNID(id string) bool {
	local, _, _ := strings.Cut(id, "@")
	f := strings.Split(local, ".")
	return len(f) == 3 && len(f[0]) > 16 && len(f[1]) == 1 && len(f[2]) >= 15 && strings.Trim(f[1]+f[2], "0123456789") == ""
}

// Derive completes draft as a message generated from a. It is the only constructor of derived
// messages (PROTOCOL 58): it records the origin and passes on the trace, the sandbox and REQUIRETLS (RFC 8689,
// section 5). A DSN or resent message belongs to the application of a. A journal report belongs to the relay, so that an
// application's operators can neither see nor remove it.
//
// It returns nil for a DSN about a double bounce, which ends every chain of DSNs: a DSN has the
// null sender, and a DSN about a message with the null sender is a double bounce. So is a DSN about
// one of our DSNs that left with a rewritten sender and came back. The caller must write the returned
// HeaderID into the Message-ID header of a DSN.
func (a *Accepted) Derive(derivation Derivation, draft Accepted) *Accepted {
	draft.Envelope.RequireTLS = a.Envelope.RequireTLS
	draft.Trace = a.Trace
	draft.Sandbox = a.Sandbox
	switch derivation {
	case AsDSN:
		if a.IsDoubleBounce() {
			return nil
		}
		if a.Envelope.From.IsNull() || isDSNID(a.HeaderID) {
			draft.HeaderID = doubleBounceIDPrefix + strings.TrimPrefix(draft.HeaderID, "<")
		}
		draft.Cause = a.ID
		draft.AssignedApplication = a.Owner()
	case AsJournal:
		draft.Cause = a.ID
		draft.Journal = true
	case AsResend:
		draft.Resent.OriginalID = a.ID
		draft.Resent.HasAssignedName = a.AssignedName() != ""
		draft.Application = Application{Name: a.Application.Name, Tags: a.Application.Tags}
		draft.OwnClient = a.OwnClient
		draft.Due = a.NotBefore()
		draft.AssignedApplication = a.Owner()
	}
	return &draft
}

// IsDoubleBounce reports whether the message is a DSN about a message with the null sender. A client
// that forges the mark only keeps the postmaster from learning that its own message failed.
func (a *Accepted) IsDoubleBounce() bool {
	return a.Envelope.From.IsNull() && strings.HasPrefix(a.HeaderID, doubleBounceIDPrefix)
}

// QueueOnlyMarker in Accepted.Rules marks a message that merely waits for the next queue run, as with
// "sendmail -odq". Its Due is no promise to the sender, so a retry may send it earlier.
const QueueOnlyMarker = "(queue only)"

// LongLinesMarker in Accepted.Rules marks a message from a trusted client that has lines longer than 998
// octets. They are repaired on delivery unless the transport specifies otherwise.
const LongLinesMarker = "(long lines)"

// RuleNames returns the names of the policy rules in rules, without QueueOnlyMarker, LongLinesMarker and the markers of
// CopyRuleMarker.
func RuleNames(rules []string) []string {
	isMarker := func(name string) bool {
		return name == QueueOnlyMarker || name == LongLinesMarker || strings.HasPrefix(name, copyRulePrefix)
	}
	if !slices.ContainsFunc(rules, isMarker) {
		return rules
	}
	return slices.DeleteFunc(slices.Clone(rules), isMarker)
}

// NotBefore returns the release time that the sender requested (RFC 4865), or the zero time if
// there is none. Nothing may be done with the message before then (PROTOCOL 59).
func (a *Accepted) NotBefore() time.Time {
	if a.Due.IsZero() || a.Cause != "" || slices.Contains(a.Rules, QueueOnlyMarker) {
		return time.Time{}
	}
	return a.Due
}
