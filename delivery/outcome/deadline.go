package outcome

import (
	"slices"
	"time"

	"quorumta/delivery/dsn"
	"quorumta/delivery/retry"
	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// applyDeliverBy schedules a deferred recipient no later than the sender's DELIVERBY deadline (RFC 2852,
// section 4.1). In return mode, it expires the recipient once the deadline has passed.
func (a *Attempt) applyDeliverBy(v *Verdict, now time.Time) {
	by := a.Message.Accepted.Envelope.DeliverBy
	if by.IsZero() {
		return
	}
	switch {
	case by.HasPassed(now) && by.Return:
		v.Expired = true
		v.Overdue = true
		v.Due = time.Time{}
	case !by.HasPassed(now):
		v.Due = timeutil.Earlier(v.Due, by.At)
		if by.Return {
			v.ExpiresAt = timeutil.Earlier(v.ExpiresAt, by.At)
		}
	}
}

// countWarnings sets v.warnings to the number of delay warnings due by now. A passed DELIVERBY deadline in
// notify mode counts as one more, and sets v.Overdue if that warning has not been sent.
func (a *Attempt) countWarnings(v *Verdict, ages retry.Warnings, now time.Time) {
	released := a.Message.ReleaseTime()
	v.warnings = ages.CountDue(released, now)
	if by := a.Message.Accepted.Envelope.DeliverBy; by.HasPassed(now) && !by.Return {
		v.Overdue = a.Message.Recipients[v.Recipient].WarningCount <= ages.CountDue(released, by.At)
		v.warnings++
	}
}

// OverdueVerdicts returns failure verdicts for recipients whose DELIVERBY deadline has passed. Each carries the
// recipient's last error.
func OverdueVerdicts(m *state.Message, recipients []uint32) []Verdict {
	verdicts := make([]Verdict, len(recipients))
	for i, n := range recipients {
		r := &m.Recipients[n]
		v := Verdict{Recipient: n, Outcome: Failed, Kind: r.Error, Reply: r.ReplyWithRemark(), Expired: true, Overdue: true}
		if v.Kind == event.ErrorNone {
			v.Kind = event.ErrorInternal
			v.Reply = mail.Reply{Text: "no delivery was attempted"}
		}
		verdicts[i] = v
	}
	return verdicts
}

// WarnOverdue returns the events and delay warnings for waiting recipients whose DELIVERBY deadline has passed.
// Each recipient is reported once.
func (r Rules) WarnOverdue(a *Attempt, recipients []uint32, now time.Time) []EventGroup {
	s := eventBuilder{Rules: r, a: a, now: now}
	for _, v := range OverdueVerdicts(a.Message, recipients) {
		v.Outcome = Deferred
		v.Expired = false
		a.countWarnings(&v, r.warnings(r.Retry.Plan(a.RetryError(&v, now))), now)
		if v.Overdue {
			s.verdicts = append(s.verdicts, v)
		}
	}
	var all []EventGroup
	for _, verdicts := range s.groupByAddressee(dsn.Delay, s.warningDue) {
		if w := s.warningEvents(verdicts); w.DSN != nil {
			all = append(all, w)
		}
	}
	return all
}

// successDSNCandidates filters delivered recipients for the success DSN. If the next hop supports DSN,
// reporting is left to it (RFC 3461, section 5.2.2). Recipients of a DELIVERBY message are kept and marked
// Traced if tracing was requested, or if they want delay warnings that the next hop will not send (RFC 2852,
// section 4.1.4).
func (a *Attempt) successDSNCandidates(list []dsn.Status) []dsn.Status {
	by := a.Message.Accepted.Envelope.DeliverBy
	for i := range list {
		notify := a.Message.Recipients[list[i].Recipient].Notify
		list[i].Traced = !by.IsZero() && !a.FinalDelivery && notify&mail.NotifyNever == 0 &&
			(by.Trace || (!a.SupportsDeliverBy && notify.Wants(mail.NotifyDelay)))
	}
	if !a.RelaysDSN {
		return list
	}
	return slices.DeleteFunc(list, func(s dsn.Status) bool { return !s.Traced })
}
