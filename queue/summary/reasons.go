package summary

import (
	"cmp"
	"slices"
	"strings"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Doubt is the reason that a recipient may have a copy that no delivery accounts for. Its value is the spelling in
// both APIs. It is "" if there is no such copy, or if an older node has not reported the reason.
type Doubt string

// The doubts.
const (
	HangUp      Doubt = "hang_up"
	Timeout     Doubt = "timeout"
	Crash       Doubt = "crash"
	Interrupted Doubt = "interrupted"
	Resubmitted Doubt = "resubmitted"
	Stopped     Doubt = "stopped"
)

var (
	doubtsByCause = map[event.DoubtCause]Doubt{
		event.DoubtHangUp: HangUp, event.DoubtTimeout: Timeout, event.DoubtCrash: Crash, event.DoubtInterrupted: Interrupted,
	}
	doubtTexts = map[Doubt]string{
		HangUp:      "the receiving server closed the connection before it confirmed the message",
		Timeout:     "the receiving server did not confirm the message in time",
		Crash:       "a node of the relay stopped during delivery",
		Interrupted: "the relay stopped waiting for the receiving server to confirm the message",
		Resubmitted: "the submitting client was told to retry",
		Stopped:     "the delivery had already started when it was canceled",
	}
)

// Describe returns the doubt as a clause that can follow "because".
func (d Doubt) Describe() string { return cmp.Or(doubtTexts[d], "an attempt ended without a reply") }

// DoubtOf returns the doubt that an event records. An older event needs WithDoubtCauses.
func DoubtOf(e *event.InDoubt) Doubt {
	if e.Withdrawn {
		return Resubmitted
	}
	return doubtsByCause[e.Cause]
}

// WithDoubtCauses returns the history with a cause in each InDoubt event, which older versions did not store. It does
// not modify history.
func WithDoubtCauses(history []state.Record) []state.Record {
	cloned := false
	for i := range history {
		e, ok := history[i].Event.(*event.InDoubt)
		if !ok || e.Cause != event.DoubtUnknown || e.Withdrawn {
			continue
		}
		if !cloned {
			history = slices.Clone(history)
			cloned = true
		}
		explained := *e
		explained.Cause = e.CauseBefore(findDetails(history[i:], e.Recipients))
		history[i].Event = &explained
	}
	return history
}

// findDetails returns the event that was recorded with the first one of history and has the details of the attempt for
// its recipients, or nil. The outcomes of other recipients can stand between the two.
func findDetails(history []state.Record, recipients []uint32) event.Event {
	for _, r := range history[1:] {
		var about []uint32
		switch e := r.Event.(type) {
		case *event.Deferred:
			about = e.Recipients
		case *event.Expired:
			about = e.Recipients
		}
		if !r.At.Equal(history[0].At) || r.Event.Kind() == event.KindClaimed {
			break
		}
		if len(about) > 0 && slices.Contains(recipients, about[0]) {
			return r.Event
		}
	}
	return nil
}

// DoubtCause returns why the recipient is in doubt, may be delivered or may have a duplicate, or "" if none applies.
func (r *Recipient) DoubtCause() Doubt {
	switch {
	case r.Doubt != nil:
		return DoubtOf(r.Doubt)
	case r.MayBeDelivered():
		return Stopped
	}
	return ""
}

// IsDrop reports whether a router may have dropped the mail with an expansion. Before format version 15, the event did
// not distinguish that from an alias whose members the message already had.
func IsDrop(e *event.Expanded) bool {
	return e.IntentionallyEmpty && e.Effect != event.EffectRedundant && e.Router != event.SandboxStep
}

// DescribeDrop says what has dropped the mail of an expansion for which IsDrop is true. hasOthers means that the
// message has recipients that could be members of the alias.
func DescribeDrop(e *event.Expanded, hasOthers bool) string {
	text := "dropped by the router " + e.Router
	if e.Effect == event.EffectNone && hasOthers {
		text += ", unless its addresses were already recipients"
	}
	return text
}

// DescribeDiscard says what has dropped the mail in an attempt for which IsDiscard is true.
func DescribeDiscard(a *event.Attempt) string {
	return "dropped by the transport " + a.Transport + " of the router " + a.Router
}

// Reason says why recipient n has got no mail of its own although nothing has failed, or returns "".
func (m *Message) Reason(n uint32) string {
	switch r := &m.Recipients[n]; {
	case r.State == Dropped && r.Expansion == nil:
		return DescribeDiscard(r.Last.Attempt)
	case r.State == Dropped:
		return DescribeDrop(r.Expansion, len(m.Recipients) > len(m.Aliases(n))+1)
	case r.State == Sandboxed && (m.SandboxMailbox.IsNull() || r.Copy || r.Caught):
		return "dropped by the sandbox of its application"
	case r.State == Sandboxed:
		return "sent to " + m.SandboxMailbox.String() + " instead by the sandbox of its application"
	case r.IsRedundant():
		return "its addresses were already recipients"
	}
	return ""
}

// PostponementReason says why the recipient was last deferred or returned to the queue, or returns "".
func (r *Recipient) PostponementReason() string {
	switch e := r.postponedBy.(type) {
	case *event.Deferred:
		return strings.TrimPrefix(e.Attempt.Host+": "+event.JoinRemark(e.Attempt.Reply, e.Attempt.Remark).Describe(), ": ")
	case *event.Returned:
		return e.Reason
	}
	return ""
}

// Quote returns the last reply, with only the server's words if it is a server's, and our remark on it. The reply of
// the transport that drops mail is none.
func (o Outcome) Quote() (reply mail.Reply, remark string) {
	if o.Attempt == nil || o.Attempt.IsDiscard() {
		return mail.Reply{}, ""
	}
	return o.Attempt.Quote()
}

// Host returns the name or else the address of the attempt's host, or "".
func (o Outcome) Host() string {
	if o.Attempt == nil {
		return ""
	}
	return cmp.Or(o.Attempt.Host, o.Attempt.IP)
}
