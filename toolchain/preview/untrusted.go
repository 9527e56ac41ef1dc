package preview

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorumta/config/value"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue/event"
	"quorumta/queue/query"
)

// An outsider is a client that has not authenticated and is not trusted. It can cause as many failures as it
// likes, so whether they count depends on the baseline: the mail that was accepted before the push.

const (
	// The baseline covers baselineWindow. Reading it stops after baselineTimeout, or maxBaselineEntries clients
	// or recipients.
	baselineWindow     = time.Hour
	baselineTimeout    = 2 * time.Second
	maxBaselineEntries = 100_000
	// A replay of the baseline uses up to maxSamples messages from each of maxSampledClients clients.
	maxSamples        = 20
	maxSampledClients = 200
	// probeRecipient is an address to which only a client that may relay can send.
	probeRecipient = "someone@relay-probe.example"
)

// baseline summarizes the mail that was accepted before the push.
type baseline struct {
	// clients is keyed by clientKey.
	clients map[string]*baselineClient
	// delivered holds the recipients that mail was delivered to.
	delivered map[mail.Address]bool
	// mostlyFails means that the configuration on trial fails most of this mail, whoever sends it.
	mostlyFails bool
}

// baselineClient is one client's part of the baseline.
type baselineClient struct {
	// accepted is the number of its recipients, and counted that of the temporary failures attributed since.
	accepted, counted int
	samples           []*recordedMail
}

// clientKey returns an IPv4 address unchanged, and the /64 network of an IPv6 address.
func clientKey(ip string) string {
	if addr, err := netip.ParseAddr(ip); err == nil && addr.Is6() && !addr.Is4In6() {
		return netip.PrefixFrom(addr, 64).Masked().String()
	}
	return ip
}

// isTrustedLocked reports whether the client of m is authenticated, local, in nets.trusted, or allowed to relay by the
// last confirmed configuration. It caches the clients that may relay in a.relayClients.
func (a *Attribution) isTrustedLocked(ctx context.Context, m *recordedMail) bool {
	addr, err := netip.ParseAddr(m.Client.IP)
	file := a.lastGood.config.File
	if err != nil || m.Client.Login != "" || a.relayClients[m.Client.IP] || (file.Nets["trusted"] != nil && file.Env().InNetwork(addr, "trusted")) {
		return true
	}
	probe := &recordedMail{RecordedMail: m.WithOnlyRecipient(probeRecipient)}
	probe.At = a.lastReplayAt
	lastGood, _, err := a.lastGood.replay(ctx, probe)
	if err != nil || !isAccepted(lastGood[0]) {
		// If the outcome is unknown, only a loopback client is trusted.
		return err == nil && lastGood[0].Action == "" && addr.IsLoopback()
	}
	if len(a.relayClients) < maxBaselineEntries {
		a.relayClients[m.Client.IP] = true // more probes would use up its rate limits in the replay
	}
	return true
}

// baselineLocked returns the summary of the mail that was accepted before the push, which it reads and replays on first
// use.
func (a *Attribution) baselineLocked(ctx context.Context) *baseline {
	if a.baseline != nil {
		return a.baseline
	}
	b := &baseline{clients: map[string]*baselineClient{}, delivered: map[mail.Address]bool{}}
	readCtx, cancel := context.WithTimeout(ctx, baselineTimeout)
	defer cancel()
	span := query.Span{From: query.FirstID(a.PushedAt.Add(-baselineWindow)), Before: query.FirstID(a.PushedAt)}
	// After an error, the mail that has been read will have to do.
	_, _ = a.queue.EachHistory(readCtx, span, func(h *query.History) error {
		if m := fromHistory(ctx, a.queue, h); m != nil && m.Client.Listener != "" {
			b.add(m)
		}
		if max(len(b.clients), len(b.delivered)) >= maxBaselineEntries {
			return query.ErrStopScan
		}
		return nil
	})
	b.mostlyFails = a.failsMostLocked(ctx, b)
	a.baseline = b
	return b
}

// add adds an accepted message.
func (b *baseline) add(m *recordedMail) {
	key := clientKey(m.Client.IP)
	c := b.clients[key]
	if c == nil {
		c = &baselineClient{}
		b.clients[key] = c
	}
	c.accepted += len(m.To)
	if !m.unreplayable && len(c.samples) < maxSamples && (len(c.samples) > 0 || len(b.clients) <= maxSampledClients) {
		c.samples = append(c.samples, m)
	}
	for _, r := range m.deliveries {
		b.delivered[r.to] = true
	}
}

// failsMostLocked reports whether the configuration on trial fails more than half of the baseline's recipients,
// and most of the mail of more than half of its untrusted clients. It releases the samples.
func (a *Attribution) failsMostLocked(ctx context.Context, b *baseline) bool {
	var recipients, lostRecipients float64
	var untrusted, lostUntrusted int
	for _, c := range b.clients {
		if len(c.samples) == 0 {
			continue
		}
		lost := 0
		total := 0
		for _, m := range c.samples {
			lost = lost + a.countLostLocked(ctx, m)
			total += len(m.To)
		}
		lostShare := fraction(lost, total)
		recipients += float64(c.accepted)
		lostRecipients = lostRecipients + lostShare*float64(c.accepted)
		if !a.isTrustedLocked(ctx, c.samples[0]) {
			untrusted++
			lostUntrusted = lostUntrusted + boolToInt(lostShare > 0.5)
		}
		c.samples = nil
	}
	return 2*lostRecipients > recipients && 2*lostUntrusted > untrusted
}

// isFailure reports whether an outcome is a rejection or has a route that cannot be delivered.
func isFailure(f recipientOutcome) bool {
	return isRejected(&f.RecipientOutcome) || countUndeliverable(&f.RecipientOutcome) > 0
}

// countLostLocked returns how many recipients of m fail under the configuration on trial for a new reason. It omits
// those that would get the mail from another client and sender, since that indicates a deliberate block, and those
// that only exceed a rate limit, since this replay does not keep the original pace.
func (a *Attribution) countLostLocked(ctx context.Context, m *recordedMail) (lost int) {
	trial, lastGood, err := a.replayLocked(ctx, m)
	if err != nil || !slices.ContainsFunc(trial, isFailure) {
		return 0
	}
	anonymous, err := a.replayAnonymouslyLocked(ctx, m)
	for i := 0; err == nil && i < min(len(trial), len(anonymous)); i++ {
		limited := slices.ContainsFunc(a.trial.config.File.Rates, func(r value.Rate) bool { return r.Name == trial[i].Rule })
		unchanged := isFailure(lastGood[i]) && lastGood[i].Rule == trial[i].Rule
		byDefault := trial[i].Rule == "" || strings.HasSuffix(trial[i].Rule, policy.HoldDeniesRelayNote)
		noRuleMatched := anonymous[i].Action == "" && byDefault // unknown for another client, but no rule blocks this one
		lost += boolToInt(isFailure(trial[i]) && !unchanged && !limited && (isFailure(anonymous[i]) || noRuleMatched))
	}
	return lost
}

// replayAnonymouslyLocked returns the outcomes under the configuration on trial of a message like m from an unknown
// sender and client. It keeps the client's address if the last confirmed configuration rejects other clients.
func (a *Attribution) replayAnonymouslyLocked(ctx context.Context, m *recordedMail) (trial []recipientOutcome, err error) {
	for _, ip := range []string{"", m.Client.IP} {
		a.probeCount++
		if ip == "" { // a reserved network (RFC 7526) that rules are unlikely to mention
			ip = fmt.Sprint("192.88.99.", 1+a.probeCount%254)
		}
		var lastGood []recipientOutcome
		other := &recordedMail{RecordedMail: m.WithClientAndSender(ip, fmt.Sprint("someone@probe", a.probeCount, ".example"))}
		trial, lastGood, err = a.replayLocked(ctx, other)
		if err != nil || !slices.ContainsFunc(lastGood, isFailure) {
			break
		}
	}
	return trial, err
}

// firstFailure returns the kind of the first delivery failure in h that names the router, and those of its
// recipients that the client gave. ok is false if there is none.
func firstFailure(h *query.History, router string) (kind event.ErrorKind, to []mail.Address, ok bool) {
	for _, r := range h.Records {
		if _, undelivered := event.CountFirstAttempt(r.Event); undelivered == 0 || event.AttemptOf(r.Event).Router != router {
			continue
		}
		var numbers []uint32
		switch e := r.Event.(type) {
		case *event.Deferred:
			kind = e.Error
			numbers = e.Recipients
		case *event.Failed:
			kind = e.Error
			numbers = e.Recipients
		}
		for n, rcpt := range h.Accepted().Envelope.Recipients {
			if slices.Contains(numbers, uint32(n)) {
				to = append(to, rcpt.Address)
			}
		}
		return kind, to, true
	}
	return kind, nil, false
}
