package outcome

import (
	"slices"
	"time"

	"quorumta/delivery/dsn"
	"quorumta/delivery/retry"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// keep has a failed recipient come back no later than its sender wants to know of
// it (RFC 2852, section 4.1): what is to be returned then fails then.
func (a *Attempt) keep(v *Verdict, now time.Time) {
	by := a.Message.Accepted.Envelope.DeliverBy
	switch {
	case by.IsZero():
	case by.Passed(now) && by.Return:
		v.Expired, v.Overdue, v.Due = true, true, time.Time{}
	case !by.Passed(now):
		v.Due = earlier(v.Due, by.At)
		if by.Return {
			v.Until = earlier(v.Until, by.At)
		}
	}
}

// warn counts the warnings that the sender of a recipient that waits should have had
// by now. The time by which it was to be delivered is one more age among the
// others, for which its sender has asked.
func (a *Attempt) warn(v *Verdict, ages retry.Warnings, now time.Time) {
	released := a.Message.Released()
	v.warnings = ages.Passed(released, now)
	if by := a.Message.Accepted.Envelope.DeliverBy; by.Passed(now) && !by.Return {
		v.Overdue = a.Message.Recipients[v.Recipient].Warned <= ages.Passed(released, by.At)
		v.warnings++
	}
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// Overdue are the verdicts on recipients of a message that is to be back by now,
// with what has last become of them.
func Overdue(m *state.Message, recipients []uint32) []Verdict {
	verdicts := make([]Verdict, len(recipients))
	for i, n := range recipients {
		r := &m.Recipients[n]
		v := Verdict{Recipient: n, What: Failed, Kind: r.Error, Reply: r.Reply, Expired: true, Overdue: true}
		if v.Kind == event.ErrorNone {
			v.Kind, v.Reply = event.ErrorInternal, mail.Reply{Text: "no delivery was attempted"}
		}
		verdicts[i] = v
	}
	return verdicts
}

// Remind is what to record of recipients that wait when the time has passed by
// which they were to be delivered: their sender is told, once.
func (r Rules) Remind(a *Attempt, recipients []uint32, now time.Time) []Facts {
	s := settlement{Rules: r, a: a, now: now}
	for _, v := range Overdue(a.Message, recipients) {
		v.What, v.Expired = Deferred, false
		a.warn(&v, r.warnings(r.Retry.Plan(a.Error(&v, now))), now)
		if v.Overdue {
			s.verdicts = append(s.verdicts, v)
		}
	}
	var all []Facts
	for _, verdicts := range s.addressed(dsn.Delay, s.late) {
		if w := s.warned(verdicts); w.Report != nil {
			all = append(all, w)
		}
	}
	return all
}

// relayed are those of the delivered whose sender is told of it, if NOTIFY asks for
// that and the next host will not report it (RFC 3461, section 5.2.2), and those of
// a message with a time by which to deliver: all of them where that is to be
// traced, and those who would hear of a delay where the host will not tell of one
// (RFC 2852, section 4.1.4).
func (a *Attempt) relayed(list []dsn.Status) []dsn.Status {
	by := a.Message.Accepted.Envelope.DeliverBy
	for i := range list {
		notify := a.Message.Recipients[list[i].N].Notify
		list[i].Traced = !by.IsZero() && !a.Delivers && notify&mail.NotifyNever == 0 &&
			(by.Trace || !a.DeliversBy && notify.Wants(mail.NotifyDelay))
	}
	if !a.RelaysDSN {
		return list
	}
	return slices.DeleteFunc(list, func(s dsn.Status) bool { return !s.Traced })
}
