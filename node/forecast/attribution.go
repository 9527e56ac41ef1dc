package forecast

import (
	"context"
	"slices"
	"sync"
	"time"

	"quorumta/internal/admin/api"
	"quorumta/internal/admin/rejectlog"
	"quorumta/internal/security/login"
	"quorumta/mail"
	"quorumta/queue"
)

const (
	// Clients are known if their mail was accepted within knownClientWindow. Reading them stops after
	// maxKnownClients of them or knownClientTimeout.
	knownClientWindow  = time.Hour
	maxKnownClients    = 100_000
	knownClientTimeout = 2 * time.Second
	// probeRecipient stands in for the recipient of a client that was rejected before it named one. Only a
	// client that may relay can send to it.
	probeRecipient = "someone@relay-probe.example"
	// historyTimeout limits reading the history of one message.
	historyTimeout = 5 * time.Second
)

// Attribution determines whether the configuration on trial has caused a failure, by replaying it through that
// configuration and the last known good one. It is safe for concurrent use.
type Attribution struct {
	queue                History
	changes, unevaluated Changes

	mu          sync.Mutex // guards the rest, except the sides' configurations
	trial, good *side
	// latest is the time of the latest replay, which must not decrease.
	latest time.Time
	// known holds the addresses of known clients. It is nil until it is needed.
	known map[string]bool
}

// NewAttribution returns an Attribution, which takes ownership of both configurations if it succeeds.
func NewAttribution(trial, good *Configuration, changes Changes, q History) (*Attribution, error) {
	sides, err := newSides(trial, good, changes)
	if err != nil {
		return nil, err
	}
	for _, s := range sides {
		s.connections = true // so that a lowered limit is recognized as the cause
	}
	return &Attribution{queue: q, changes: changes, unevaluated: changes.unevaluated(), trial: sides[0], good: sides[1]}, nil
}

// Close closes both configurations.
func (a *Attribution) Close() {
	a.trial.config.Close()
	a.good.config.Close()
}

// replayLocked returns the fates of m under both configurations.
func (a *Attribution) replayLocked(ctx context.Context, m *recorded) (trial, good []fate, err error) {
	if m.At.Before(a.latest) {
		m.At = a.latest
	}
	a.latest = m.At
	if trial, _, err = a.trial.play(ctx, m); err == nil {
		good, _, err = a.good.play(ctx, m)
	}
	return trial, good, err
}

// accepts reports whether a fate is known and not a rejection.
func accepts(f fate) bool { return f.Do != "" && !isRejected(&f.Fate) }

// CausedRejection reports whether the last known good configuration would have accepted the rejected mail. If the
// record does not say, the rejection counts only for a client whose mail that configuration did accept.
func (a *Attribution) CausedRejection(ctx context.Context, r *rejectlog.Refusal) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	m := fromRefusal(r)
	trial, good, err := a.replayLocked(ctx, m)
	switch {
	case err != nil, accepts(trial[0]): // the replay does not explain the rejection, as with an unchanged rate limit
		return false
	case good[0].Do == "":
		return trial[0].Do != "" && a.isKnownLocked(ctx, r)
	case !slices.ContainsFunc(good, accepts):
		return false
	case len(m.To) > 0, a.isKnownLocked(ctx, r):
		return true
	}
	m.Stage, m.To = "rcpt", []string{probeRecipient}
	good, _, err = a.good.play(ctx, m)
	return err == nil && accepts(good[0])
}

// isKnownLocked reports whether the rejected client has authenticated, or has recently had mail accepted.
func (a *Attribution) isKnownLocked(ctx context.Context, r *rejectlog.Refusal) bool {
	if a.known == nil && r.Login == "" {
		a.known = map[string]bool{}
		ctx, cancel := context.WithTimeout(ctx, knownClientTimeout)
		defer cancel()
		// After an error, the clients that have been read will have to do.
		_, _ = a.queue.Histories(ctx, queue.Span{From: queue.FirstID(r.At.Add(-knownClientWindow))}, func(h *queue.History) error {
			if c := &h.Accepted().Client; c.Listener != "" {
				a.known[c.IP] = true
			}
			if len(a.known) >= maxKnownClients {
				return queue.ErrEnough
			}
			return nil
		})
	}
	return r.Login != "" || a.known[r.Client]
}

// CausedLoginFailure reports whether the last known good configuration accepts credentials that the named
// backends did not. It asks only backends that have changed, so that the others see no additional failures.
func (a *Attribution) CausedLoginFailure(ctx context.Context, backends []string, x login.Attempt) bool {
	changed := slices.DeleteFunc(slices.Clone(backends), func(name string) bool { return !a.changes.touch("logins[" + name + "]") })
	if len(changed) == 0 {
		return false
	}
	who, err := a.good.config.Logins.Check(ctx, changed, x.Client, x.Login, x.Password)
	return err == nil && who != ""
}

// CausedDeliveryFailure reports whether the last known good configuration would have delivered a message
// differently, for which an attempt with the named router and transport has failed.
func (a *Attribution) CausedDeliveryFailure(ctx context.Context, id mail.MessageID, router, transport string) bool {
	if a.unevaluated.touch("routers["+router+"]", "transports["+transport+"]", "pools", "dns") {
		return true
	}
	m := a.readMessage(ctx, id)
	if m == nil || m.unplayable {
		return a.changes.touch("routers")
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	trial, good, err := a.replayLocked(ctx, m)
	for i := 0; err == nil && i < len(trial); i++ {
		t, g := &trial[i], &good[i]
		if t.unknown != "" || g.unknown != "" {
			if a.changes.touch("routers") {
				return true
			}
		} else if slices.ContainsFunc(t.To, func(w api.Way) bool { return w.Router == router }) && len(compare(&g.Fate, &t.Fate)) > 0 {
			return true
		}
	}
	return false
}

// readMessage returns the message with the given ID, or nil if it is unavailable or no rule ran on it.
func (a *Attribution) readMessage(ctx context.Context, id mail.MessageID) (m *recorded) {
	reading, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()
	span := queue.Span{From: id, Before: queue.FirstID(id.Time().Add(time.Second))}
	_, _ = a.queue.Histories(reading, span, func(h *queue.History) error { // an error leaves m nil
		if h.Records[0].ID == id {
			m = fromHistory(ctx, a.queue, h)
		}
		return queue.ErrEnough
	})
	return m
}
