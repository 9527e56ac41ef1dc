package outcome

import (
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// shouldFreeze reports whether a failure should freeze the message for an operator to inspect. A message that
// is already held fails only because its hold has expired, and is not frozen again.
func (s *eventBuilder) shouldFreeze() bool {
	m := s.a.Message
	return s.Freeze.FreezeDSNs && !m.Held && m.Accepted.Envelope.From.IsNull() && s.now.Sub(m.At) < s.Freeze.IgnoreAfter
}

// freezeEvents defers the recipients and requests a hold, in place of a failure that would be reported to
// nobody. The hold is committed separately, because the message may already be held.
func (s *eventBuilder) freezeEvents(verdicts []Verdict) EventGroup {
	var o EventGroup
	for _, g := range groupVerdicts(verdicts) {
		claimed := true
		if g.Outcome == InDoubt {
			o.Events = append(o.Events, s.inDoubtEvent(g))
			claimed = false
		}
		o.Events = append(o.Events, &event.Deferred{
			Recipients: g.recipients, Attempt: s.attempt(g.Verdict, claimed), Error: g.Kind, Due: s.now.Add(InternalErrorDelay),
		})
		reply := g.Reply.Text
		if g.Reply.Code != 0 {
			reply = g.Reply.String()
		}
		o.HoldReason = "undeliverable, with no sender to notify: " + reply
	}
	return o
}

// HoldExpiryVerdicts returns failure verdicts for the pending recipients of a message that has been held for too long.
func HoldExpiryVerdicts(m *state.Message) []Verdict {
	var verdicts []Verdict
	for i := range m.Recipients {
		r := &m.Recipients[i]
		if r.Phase != state.Pending {
			continue
		}
		v := Verdict{Recipient: uint32(i), Outcome: Failed, Kind: r.Error, Reply: r.ReplyWithRemark()}
		if v.Kind == event.ErrorNone {
			v.Kind = event.ErrorInternal
			v.Reply = mail.Reply{Enhanced: "5.4.7", Text: "the message was held for too long"}
		}
		verdicts = append(verdicts, v)
	}
	return verdicts
}
