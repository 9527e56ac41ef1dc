package outcome

import (
	"time"

	"quorumta/delivery/dsn"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Bounce builds the DSNs for an operator's bounce of all queued recipients of a message. There is one DSN per
// addressee and per batch of at most maxRecipients recipients.
func (r Rules) Bounce(a *Attempt, reason string, maxRecipients int, now time.Time) ([]*event.Accepted, error) {
	text := "the postmaster returned the message"
	if reason != "" {
		text += ": " + reason
	}
	s := settlement{Rules: r, a: a, now: now}
	for i := range a.Message.Recipients {
		if phase := a.Message.Recipients[i].Phase; phase.IsQueued() && phase != state.Expanded {
			s.verdicts = append(s.verdicts, Verdict{Recipient: uint32(i), What: Failed, Kind: event.ErrorInternal, Reply: mail.Reply{Text: text}})
		}
	}
	var reports []*event.Accepted
	for _, verdicts := range s.groupByAddressee(dsn.Failure, func(*Verdict) bool { return true }) {
		for len(verdicts) > 0 {
			n := min(maxRecipients, len(verdicts))
			var list []dsn.Status
			for _, g := range groupVerdicts(verdicts[:n]) {
				list = append(list, s.statuses(g)...)
			}
			report, err := s.buildDSN(dsn.Failure, list)
			if err != nil {
				return nil, err
			}
			if report != nil {
				reports = append(reports, report)
			}
			verdicts = verdicts[n:]
		}
	}
	return reports, nil
}
