package outcome

import (
	"time"

	"quorumta/delivery/dsn"
	"quorumta/mail"
	"quorumta/queue/event"
)

// Bounce builds the DSNs for an operator's bounce of some recipients of a message. There is one DSN per
// addressee and per batch of at most maxRecipients recipients.
func (r Rules) Bounce(a *Attempt, recipients []uint32, reason string, maxRecipients int, now time.Time) ([]*event.Accepted, error) {
	text := "the postmaster returned the message"
	if reason != "" {
		text += ": " + reason
	}
	s := eventBuilder{Rules: r, a: a, now: now}
	for _, n := range recipients {
		s.verdicts = append(s.verdicts, Verdict{Recipient: n, Outcome: Failed, Kind: event.ErrorInternal, Reply: mail.Reply{Text: text}})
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
