package admin

import (
	"context"
	"hash/crc32"
	"slices"

	"quorumta/admin/alert"
	"quorumta/cluster"
	"quorumta/delivery/site"
	"quorumta/mail"
	"quorumta/policy/providers"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/query"
	"quorumta/queue/summary"
	"quorumta/telemetry/mailflow"
)

// SummarizeDeadLetters implements alert.Options.DeadLetters. It returns a summary of each retained message with undelivered
// recipients.
func SummarizeDeadLetters(ctx context.Context, node *cluster.Node, q *queue.Queue) (deadLetters []alert.DeadLetter, err error) {
	if node.Restricted() { // it may learn nothing about mail
		return nil, nil
	}
	err = q.EachRetained(ctx, query.RetainedQuery{Only: query.DeadLetterRecipients}, func(page []query.Retained) error {
		for i := range page {
			deadLetters = append(deadLetters, summarizeDeadLetter(q, &page[i]))
		}
		return nil
	})
	return deadLetters, err
}

// summarizeDeadLetter summarizes a dead letter. Of its replies, it prefers one that is not about a wrong address.
func summarizeDeadLetter(q *queue.Queue, m *query.Retained) alert.DeadLetter {
	accepted := m.History.Accepted()
	d := alert.DeadLetter{Since: m.Undelivered.Since, Expires: q.DeadLetterExpiry(m.Undelivered)}
	if q.IsOwnMail(accepted) {
		d.Application = accepted.Owner().String()
	}
	recipients := summary.New(m.History.Records).Recipients
	for _, i := range m.Recipients {
		d.Recipients = append(d.Recipients, crc32.ChecksumIEEE([]byte(mail.Fold(recipients[i].Name()))))
	}
	slices.Sort(d.Recipients)
	d.Recipients = slices.Compact(d.Recipients)
	for _, i := range m.Recipients {
		r := recipients[i].Last
		reply, _ := r.Quote()
		class := providers.Default().Classify(providers.Source{Stage: site.StageOf(r.Error)}, reply)
		d.Routine = mailflow.IsRoutineFailure(reply, class) || mailflow.IsUnknownDomain(reply)
		d.Reply = reply.String()
		// A reply that may be about the content could quote the subject.
		if r.Error != event.ErrorSender && (r.Error != event.ErrorRecipient || !d.Routine) {
			d.Reply = mailflow.WithoutSubject(reply, accepted.Subject).String()
		}
		if !d.Routine {
			break
		}
	}
	return d
}
