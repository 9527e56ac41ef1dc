package worker

import (
	"slices"
	"strings"
	"time"

	"quorumta/delivery/breaker"
	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/query"
	"quorumta/queue/state"
)

// The history is sampled in periods that grow with their age, so the cost does not depend on the volume of mail.
const (
	maxPastOutcomeAge = 4 * 24 * time.Hour
	// pastMessagesPerPeriod limits the messages that are read for one period and shard, and maxPastOutcomes the result.
	pastMessagesPerPeriod = 16
	maxPastOutcomes       = 64
)

// loadPastOutcomes implements breaker.Transaction.LoadHistory with this node's replicas.
func (a *Attempt) loadPastOutcomes() (past []breaker.PastOutcome) {
	q := a.pool.o.Queue
	now := q.Now()
	before := query.FirstID(now)
	// Read the history backward in periods that grow fourfold, so that both recent and old mail is sampled.
	for age := maxPastOutcomeAge >> 16; age <= maxPastOutcomeAge && len(past) < maxPastOutcomes; age *= 4 {
		from := query.FirstID(now.Add(-age))
		for _, shard := range q.HostedShards() {
			_ = q.View(shard, func(r state.Reader) { // a replica that has just gone has nothing to add
				read := 0
				for _, day := range state.HistoryDays(r) {
					state.EachCompleted(r, day, from, before, func(m state.CompletedMessage) bool {
						past = append(past, a.outcomesAtHop(m.History(), now)...)
						read++
						return read < pastMessagesPerPeriod && len(past) < maxPastOutcomes
					})
				}
			})
		}
		before = from
	}
	return past
}

// outcomesAtHop returns the first delivery and the first rejection in a history that took the attempt's route. now is
// the time on the cluster's clock.
func (a *Attempt) outcomesAtHop(history []state.Record, now time.Time) (past []breaker.PastOutcome) {
	accepted, ok := history[0].Event.(*event.Accepted)
	if !ok {
		return nil
	}
	toLocalTime := func(t time.Time) time.Time { return a.pool.o.Now().Add(t.Sub(now)) }
	add := func(at time.Time, recipients []uint32, x *event.Attempt, kind event.ErrorKind) {
		sameHost := slices.ContainsFunc(a.hosts, func(h route.Host) bool { return h.Name == x.Host })
		repeated := slices.ContainsFunc(past, func(p breaker.PastOutcome) bool { return p.Reply.Positive() == x.Reply.Positive() })
		original := len(recipients) > 0 && int(recipients[0]) < len(accepted.Envelope.Recipients)
		if !sameHost || x.Router != a.Router || x.Transport != a.Transport || repeated || !original {
			return
		}
		e := breaker.Envelope{From: accepted.Envelope.From, To: accepted.Envelope.Recipients[recipients[0]].Address}
		past = append(past, breaker.PastOutcome{
			ID: history[0].ID, N: recipients[0], QueuedEnvelope: e.Clone(), Application: accepted.Owner(),
			Kind: kind, Reply: mail.Reply{Code: x.Reply.Code, Enhanced: strings.Clone(x.Reply.Enhanced)},
			AcceptedAt: toLocalTime(history[0].At), CompletedAt: toLocalTime(at),
		})
	}
	for _, record := range history {
		switch e := record.Event.(type) {
		case *event.Delivered:
			add(record.At, e.Recipients, &e.Attempt, event.ErrorNone)
		case *event.Failed:
			add(record.At, e.Recipients, &e.Attempt, e.Error)
		}
	}
	return past
}
