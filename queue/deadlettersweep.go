package queue

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/clock"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

const (
	// A sweep reads every undelivered message, so the pause after it grows with their number. That bounds its share of the
	// CPU time, however many there are.
	minSweepPause        = time.Second
	sweepPausePerMessage = time.Millisecond
	// maxSweepBatch is the number of events that a sweep commits at a time, so that mail can flow in between.
	maxSweepBatch = 250
)

// The reasons for which a sweep deletes a message.
const (
	reasonExpired = "expired"
	reasonEvicted = "evicted"
)

// sweeperReplicas reads this node's replicas; see query.Replicas.
type sweeperReplicas interface {
	View(shard uint16, f func(state.Reader)) error
	ViewCached(shard uint16, f func(state.Reader)) error
}

// sweeperOptions holds the dependencies of a deadLetterSweeper. All are required, and must be safe for concurrent use.
type sweeperOptions struct {
	Replicas sweeperReplicas
	Clock    *clock.Monitor
	// Retention returns how long a dead letter is retained.
	Retention func() time.Duration
	// IsTrustedClient reports whether the relay knows the address of a client that has not authenticated.
	IsTrustedClient func(ip string) bool
	Log             *slog.Logger
	Meter           metric.Meter
}

// deadLetterSweeper maintains the undelivered messages of the shards that this node leads.
//
// The state retains a message from its first failure, as state.Undelivered, until an event ends that. A shard's
// leader proposes these events: when it finds that a bounce has ended, when a dead letter has expired, and when the
// shard retains too much mail of untrusted clients. A leader that does nothing therefore loses nothing, and the
// limits are not part of the log format.
type deadLetterSweeper struct {
	o           sweeperOptions
	deadLetters metric.Int64UpDownCounter
	deleted     metric.Int64Counter
}

// newDeadLetterSweeper returns a deadLetterSweeper and registers its metrics.
func newDeadLetterSweeper(o sweeperOptions) *deadLetterSweeper {
	deadLetters, err1 := o.Meter.Int64UpDownCounter("quorumta_queue_dead_letters",
		metric.WithDescription("Failed messages that are retained because their bounces failed too"))
	deleted, err2 := o.Meter.Int64Counter("quorumta_queue_undelivered_deleted",
		metric.WithDescription("Failed messages that left the store of dead letters although their senders had not been told; by reason (expired or evicted)"))
	ownEvicted, err3 := o.Meter.Int64Counter("quorumta_queue_own_undelivered_evicted",
		metric.WithDescription("Failed messages of the relay's own clients that were evicted from the store of dead letters; 0 unless the node runs an older version"))
	if err := errors.Join(err1, err2, err3); err != nil {
		o.Log.Warn("failed to register the metrics of dead letters", "error", err)
	}
	s := &deadLetterSweeper{o: o, deadLetters: deadLetters, deleted: deleted}
	// Export 0, so that the first event shows as an increase.
	s.deadLetters.Add(context.Background(), 0)
	ownEvicted.Add(context.Background(), 0) // nothing increases it, but existing alert rules name it
	s.countDeleted(reasonExpired, 0)
	s.countDeleted(reasonEvicted, 0)
	return s
}

// countDeleted adds n to the counter of deleted messages.
func (s *deadLetterSweeper) countDeleted(reason string, n int64) {
	s.deleted.Add(context.Background(), n, metric.WithAttributes(attribute.String("reason", reason)))
}

// sweptLeader is the leader of the shard that is swept.
type sweptLeader interface {
	Shard() uint16
	Now() time.Time
	Propose(ctx context.Context, groups []event.Group) []batch.Verdict
}

// Run sweeps the leader's shard until ctx ends.
func (s *deadLetterSweeper) Run(ctx context.Context, l sweptLeader) {
	var reported int64
	report := func(n int64) {
		s.deadLetters.Add(context.Background(), n-reported)
		reported = n
	}
	defer report(0)
	var sweptAt time.Time
	var swept uint64
	for {
		// Mail that has arrived since the last sweep must not postpone the next.
		waiting := s.count(l).Messages
		if waiting > 0 && time.Since(sweptAt) >= time.Duration(min(swept, waiting))*sweepPausePerMessage {
			s.sweep(ctx, l)
			sweptAt = time.Now()
			swept = waiting
		}
		report(int64(s.count(l).DeadLetters))
		if !timeutil.Sleep(ctx, minSweepPause) {
			return
		}
	}
}

// sweep records the results of bounces, and then dismisses the messages that have expired or must be evicted.
func (s *deadLetterSweeper) sweep(ctx context.Context, l sweptLeader) {
	// Without the results of the bounces, mail would be evicted to make space for mail that can go.
	if s.commit(ctx, l, s.findEndedBounces(l)) {
		s.commit(ctx, l, s.findDismissals(l))
	}
}

// count returns the shard's counters, which are zero once the replica is gone.
func (s *deadLetterSweeper) count(l sweptLeader) (counts state.UndeliveredCounts) {
	_ = s.o.Replicas.ViewCached(l.Shard(), func(r state.Reader) { counts = state.CountUndelivered(r) })
	return counts
}

// sweepDecision is an event about an undelivered message. report, unless nil, is called if it may have been applied.
type sweepDecision struct {
	id        mail.MessageID
	event     event.Event
	onApplied func()
}

// commit proposes the decisions, and reports whether all of them got a result. It calls onApplied for each decision
// that was or may have been applied.
func (s *deadLetterSweeper) commit(ctx context.Context, l sweptLeader, all []sweepDecision) bool {
	for decisions := range slices.Chunk(all, maxSweepBatch) {
		groups := make([]event.Group, len(decisions))
		for i, d := range decisions {
			groups[i] = event.Group{ID: d.id, Events: []event.Event{d.event}}
		}
		verdicts := l.Propose(ctx, groups)
		for i, v := range verdicts {
			// After an unknown outcome, a second report is better than none.
			unknown := v.Err != nil && !v.NotProposed()
			if decisions[i].onApplied != nil && (unknown || v.Result == state.Applied) {
				decisions[i].onApplied()
			}
		}
		if slices.ContainsFunc(verdicts, func(v batch.Verdict) bool { return !v.IsDefinite() }) {
			return false
		}
	}
	return true
}

// findEndedBounces returns a BounceCompleted for each bounce whose result is known but not recorded.
func (s *deadLetterSweeper) findEndedBounces(l sweptLeader) (decisions []sweepDecision) {
	_ = s.o.Replicas.View(l.Shard(), func(r state.Reader) {
		state.EachUndelivered(r, "", func(u state.Undelivered) bool {
			if u.Waiting == 0 {
				return true
			}
			for _, owed := range state.PendingBounces(r, u.ID) {
				if owed.Failed {
					continue
				}
				if bounce := readBounceResult(r, owed.ID); bounce.State != bounceQueued {
					decisions = append(decisions, s.endBounce(u, owed.ID, bounce))
				}
			}
			return true
		})
	})
	return decisions
}

// endBounce returns the decision that records the result of a pending bounce.
func (s *deadLetterSweeper) endBounce(u state.Undelivered, bounceID mail.MessageID, result bounceResult) sweepDecision {
	d := sweepDecision{id: u.ID, event: &event.BounceCompleted{Bounce: bounceID, Delivered: result.State == bounceDelivered}}
	if result.State != bounceDelivered {
		d.onApplied = func() {
			s.o.Log.Warn("the bounce did not reach the sender, so the message is retained as a dead letter",
				"id", u.ID, "application", u.Owner, "bounce", result.ID, "to", result.To.String(), "state", string(result.State), "reply", result.Reply.Text)
		}
	}
	return d
}

// findDismissals returns a Dismissed for each message that has expired or must be evicted.
func (s *deadLetterSweeper) findDismissals(l sweptLeader) (decisions []sweepDecision) {
	// Read the time first, so that Clock.IsTrusted detects any jump that affected it.
	now := l.Now()
	trustedClock := s.o.Clock.IsTrusted()
	retention := s.o.Retention()
	_ = s.o.Replicas.View(l.Shard(), func(r state.Reader) {
		_, restored := state.ReadSuspension(r) // the operator has not yet reviewed the backup's mail
		var untrusted []state.Undelivered
		state.EachUndelivered(r, "", func(u state.Undelivered) bool {
			expired := retention == 0 || (u.Waiting == 0 && now.Sub(u.Since) >= retention)
			if expired && trustedClock && !restored {
				decisions = append(decisions, s.dismiss(r, u, reasonExpired))
			} else if u.Client != "" && !s.o.IsTrustedClient(u.Client) {
				untrusted = append(untrusted, u)
			}
			return true
		})
		for _, u := range chooseEvictions(untrusted) {
			decisions = append(decisions, s.dismiss(r, u, reasonEvicted))
		}
	})
	return decisions
}

// dismiss returns the decision that ends the retention of a message whose sender has not been told.
func (s *deadLetterSweeper) dismiss(r state.Reader, u state.Undelivered, reason string) sweepDecision {
	text := "a failed message is no longer retained, although its sender has not been told"
	if u.IsListedAsRetained(r) {
		text = "the sender of a failed message has not been told; it is not listed as a dead letter, but quorumta queue resend --failed still finds it"
	}
	return sweepDecision{id: u.ID, event: &event.Dismissed{}, onApplied: func() {
		s.countDeleted(reason, 1)
		s.o.Log.Warn(text, "id", u.ID, "reason", reason, "application", u.Owner, "size", u.Size, "dead_letter", u.IsDeadLetter())
	}}
}
