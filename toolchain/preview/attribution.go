package preview

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/rejectlog"
	"quorumta/delivery/retry"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/query"
	"quorumta/security/login"
)

// historyTimeout limits reading the history of one message.
const historyTimeout = 5 * time.Second

// Attribution determines whether the configuration on trial has caused a failure, by replaying it through that
// configuration and the last confirmed one. It is safe for concurrent use.
type Attribution struct {
	// PushedAt is the time of the push. It defaults to the time of NewAttribution, and must not change after first use.
	PushedAt time.Time

	queue                History
	changes, unevaluated Changes

	mu              sync.Mutex // guards the rest, except the sides' configurations
	trial, lastGood *configReplayer
	// lastReplayAt is the time of the latest replay, which must not decrease.
	lastReplayAt time.Time
	// baseline is nil until it is needed.
	baseline *baseline
	// relayClients holds the addresses of clients that are known to be allowed to relay.
	relayClients map[string]bool
	// probeCount counts the anonymous replays, so that each has its own sender.
	probeCount int
}

// NewAttribution returns an Attribution, which takes ownership of both configurations if it succeeds.
func NewAttribution(trial, lastGood *Configuration, changes Changes, q History) (*Attribution, error) {
	changes = changes.withoutEntryNames()
	sides, err := newConfigReplayers(trial, lastGood, changes)
	if err != nil {
		return nil, err
	}
	for _, s := range sides {
		s.limitsConnections = true // so that a lowered limit is recognized as the cause
	}
	return &Attribution{
		PushedAt: time.Now(), queue: q, changes: changes, unevaluated: changes.unevaluated(),
		trial: sides[0], lastGood: sides[1], relayClients: map[string]bool{},
	}, nil
}

// Close closes both configurations.
func (a *Attribution) Close() {
	a.trial.config.Close()
	a.lastGood.config.Close()
}

// replayLocked returns the outcomes of m under both configurations.
func (a *Attribution) replayLocked(ctx context.Context, m *recordedMail) (trial, lastGood []recipientOutcome, err error) {
	if m.At.Before(a.lastReplayAt) {
		m.At = a.lastReplayAt
	}
	a.lastReplayAt = m.At
	trial, _, err = a.trial.replay(ctx, m)
	if err == nil {
		lastGood, _, err = a.lastGood.replay(ctx, m)
	}
	return trial, lastGood, err
}

// isAccepted reports whether an outcome is known and not a rejection.
func isAccepted(f recipientOutcome) bool { return f.Action != "" && !isRejected(&f.RecipientOutcome) }

// CausedRejection reports whether the last confirmed configuration would have accepted the rejected mail. The rejection
// of an untrusted client counts only if the configuration on trial fails most of the baseline (the mail accepted before
// the push), or if it is an internal failure (451 4.3.x) and the client has had no more of them than it had recipients
// in the baseline. Each such failure is counted against the client.
func (a *Attribution) CausedRejection(ctx context.Context, r *rejectlog.Rejection) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	m := fromRejection(r)
	trial, lastGood, err := a.replayLocked(ctx, m)
	switch {
	case err != nil, isAccepted(trial[0]): // the replay does not explain the rejection, as with an unchanged rate limit
		return false
	case lastGood[0].Action == "" && trial[0].Action == "", lastGood[0].Action != "" && !slices.ContainsFunc(lastGood, isAccepted):
		// Action is "" if the outcome is unknown.
		return false
	case a.isTrustedLocked(ctx, m):
		return true
	}
	b := a.baselineLocked(ctx)
	client := b.clients[clientKey(r.Client)]
	switch {
	case b.mostlyFails: // if the record does not show that the mail would have been accepted, the client must be known
		return client != nil || (lastGood[0].Action != "" && len(m.To) > 0)
	case client == nil, client.counted >= client.accepted, !strings.HasPrefix(r.Reply, "451 4.3."):
		return false
	}
	client.counted++
	return true
}

// CausedLoginFailure reports whether the last confirmed configuration accepts credentials that the named
// backends did not. It asks only backends that have changed, so that the others see no additional failures.
func (a *Attribution) CausedLoginFailure(ctx context.Context, backends []string, x login.Attempt) bool {
	changed := slices.DeleteFunc(slices.Clone(backends), func(name string) bool { return !a.changes.affectAny("logins[" + name + "]") })
	if len(changed) == 0 {
		return false
	}
	account, err := a.lastGood.config.Logins.Logins.Check(ctx, changed, x.Client, x.Login, x.Password)
	return err == nil && account != ""
}

// CausedDeliveryFailure reports whether the last confirmed configuration would have delivered a message differently,
// for which an attempt with the named router and transport has failed. The message of an untrusted client counts only
// if the host failed, the recipient had mail delivered in the baseline (the mail accepted before the push), or the
// configuration on trial fails most of the baseline. Bounces do not count, since untrusted clients can choose their
// recipients.
func (a *Attribution) CausedDeliveryFailure(ctx context.Context, id mail.MessageID, router, transport string) bool {
	hasUnevaluatedChange := a.unevaluated.affectAny("routers["+router+"]", "transports["+transport+"]", "pools", "dns")
	m := a.readMessage(ctx, id)
	if m == nil {
		return hasUnevaluatedChange || a.changes.affectRouting()
	}
	kind, to, recorded := firstFailure(m.history, router)
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case m.generated != nil, !hasUnevaluatedChange && !a.deliversDifferentlyLocked(ctx, m, router, kind):
		return false
	case recorded && retry.ClassOf(kind) == retry.Host, a.isTrustedLocked(ctx, m):
		return true
	}
	b := a.baselineLocked(ctx)
	addressRejected := kind == event.ErrorSender || kind == event.ErrorRecipient // by the next hop, not by a router
	return b.mostlyFails || (addressRejected && slices.ContainsFunc(to, func(r mail.Address) bool { return b.delivered[r] }))
}

// ChangedNextHop reports whether the named router sends a recipient of the message to hosts that the last known
// good configuration would not have used for it. It returns false if the replay cannot tell, or if that
// configuration would not have delivered to the recipient either.
func (a *Attribution) ChangedNextHop(ctx context.Context, id mail.MessageID, router string) bool {
	m := a.readMessage(ctx, id)
	if m == nil || m.unreplayable {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	trial, lastGood, err := a.replayLocked(ctx, m)
	for i := 0; err == nil && i < len(trial); i++ {
		good := &lastGood[i]
		hops := slices.DeleteFunc(trial[i].hops, func(h nextHop) bool { return h.router != router })
		usedBefore := func(h nextHop) bool {
			return slices.ContainsFunc(good.hops, func(old nextHop) bool { return old.host == h.host && old.port == h.port })
		}
		if good.unknownReason == "" && countUndeliverable(&good.RecipientOutcome) < len(good.To) && len(hops) > 0 && !slices.ContainsFunc(hops, usedBefore) {
			return true
		}
	}
	return false
}

// deliversDifferentlyLocked reports whether the configurations differ in how m leaves by the router. If the replay
// cannot tell, it reports whether they differ in the settings that can cause a failure of this kind.
func (a *Attribution) deliversDifferentlyLocked(ctx context.Context, m *recordedMail, router string, kind event.ErrorKind) bool {
	hasRelevantChange := a.changes.affectRouting() || (kind == event.ErrorInternal && a.changes.affectAny("dkim", "arc", "rewrites", "srs", "batv"))
	if m.unreplayable {
		return hasRelevantChange
	}
	trial, lastGood, err := a.replayLocked(ctx, m)
	for i := 0; err == nil && i < len(trial); i++ {
		onTrial := &trial[i]
		good := &lastGood[i]
		if onTrial.unknownReason != "" || good.unknownReason != "" ||
			(kind == event.ErrorInternal && (onTrial.uncertainReason != "" || !isAccepted(*onTrial))) {
			if hasRelevantChange {
				return true
			}
		} else if slices.ContainsFunc(onTrial.To, func(w api.RecipientRoute) bool { return w.Router == router }) &&
			len(diffOutcomes(&good.RecipientOutcome, &onTrial.RecipientOutcome)) > 0 {
			return true
		}
	}
	return false
}

// readMessage returns the message with the given ID, or nil if it is unavailable or no rule ran on it.
func (a *Attribution) readMessage(ctx context.Context, id mail.MessageID) (m *recordedMail) {
	readCtx, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()
	span := query.Span{From: id, Before: query.FirstID(id.Time().Add(time.Second))}
	_, _ = a.queue.EachHistory(readCtx, span, func(h *query.History) error { // an error leaves m nil
		if h.Records[0].ID == id {
			m = fromHistory(ctx, a.queue, h)
		}
		return query.ErrStopScan
	})
	return m
}
