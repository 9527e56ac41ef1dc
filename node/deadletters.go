package node

import (
	"context"
	"errors"
	"hash/crc32"
	"slices"
	"time"

	"quorumta/admin"
	"quorumta/admin/alert"
	"quorumta/delivery/site"
	"quorumta/mail"
	"quorumta/policy/providers"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/query"
	"quorumta/queue/search"
	"quorumta/telemetry/mailflow"
)

// listDeadLetters implements alert.Options.DeadLetters. It returns a summary of each retained message with undelivered
// recipients.
func (n *node) listDeadLetters(ctx context.Context) (deadLetters []alert.DeadLetter, err error) {
	if n.cluster.Restricted() { // it may learn nothing about mail
		return nil, nil
	}
	err = n.queue.EachRetained(ctx, query.RetainedQuery{Only: query.DeadLetterRecipients}, func(page []query.Retained) error {
		for i := range page {
			deadLetters = append(deadLetters, n.describeDeadLetter(&page[i]))
		}
		return nil
	})
	if errors.Is(err, leader.ErrTooNew) { // this format version has no dead letters
		return nil, nil
	}
	return deadLetters, err
}

// describeDeadLetter summarizes a dead letter. Of its replies, it prefers one that is not about a wrong address.
func (n *node) describeDeadLetter(m *query.Retained) alert.DeadLetter {
	accepted := m.History.Accepted()
	d := alert.DeadLetter{Since: m.Undelivered.Since, Expires: n.queue.DeadLetterExpiry(m.Undelivered)}
	if n.queue.IsOwnMail(accepted) {
		d.Application = accepted.Owner().String()
	}
	recipients := search.Recipients(m.History.Records, nil, time.Time{})
	addresses := admin.HistoryRecipients(m.History.Records)
	for _, i := range m.Recipients {
		d.Recipients = append(d.Recipients, crc32.ChecksumIEEE([]byte(mail.Fold(addresses[i]))))
	}
	slices.Sort(d.Recipients)
	d.Recipients = slices.Compact(d.Recipients)
	for _, i := range m.Recipients {
		r := &recipients[i]
		class := providers.Default().Classify(providers.Source{Stage: site.StageOf(r.Error)}, r.Last.Reply)
		d.Routine = mailflow.IsRoutineFailure(r.Last.Reply, class) || mailflow.IsUnknownDomain(r.Last.Reply)
		d.Reply = r.Last.Reply.String()
		// A reply that may be about the content could quote the subject.
		if r.Error != event.ErrorSender && (r.Error != event.ErrorRecipient || !d.Routine) {
			d.Reply = mailflow.WithoutSubject(r.Last.Reply, accepted.Subject).String()
		}
		if !d.Routine {
			break
		}
	}
	return d
}
