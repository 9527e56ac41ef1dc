package preview

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"quorumta/config"
	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/smtp"
	"quorumta/toolchain/compile"
)

// The preview checks itself: a prediction counts only if a replay through the configuration that handled the
// mail gives the recorded result. Otherwise the replay lacks something that mattered, such as an old version of
// a table or a rate limit counter, and would lack it for the proposed configuration too.

// routedRecipient is a final recipient and the router that decided on it, or "" if none did.
type routedRecipient struct {
	to     mail.Address
	router string
}

// routingAttempt is a recorded routing decision and the host that was tried, in lowercase, or "" if there was none.
type routingAttempt struct {
	routedRecipient
	host string
}

// recordedRoutes returns the last routing decision that the history shows for each recipient, and those that led
// to a delivery. The former omit what an operator has decided, by an edit or a routing override.
func (rec *recordedMail) recordedRoutes() (all []routingAttempt, delivered []routedRecipient) {
	if rec.history == nil {
		return nil, nil
	}
	recipients := slices.Clip(rec.history.Accepted().Envelope.Recipients)
	edited := false
	last := map[uint32]routingAttempt{}
	// setLast replaces the last decision for the recipients, or removes it if no router made the attempt's decision.
	setLast := func(numbers []uint32, a *event.Attempt, decided bool) {
		for _, n := range numbers {
			delete(last, n)
			if decided && !edited && a.Router != route.OverrideName && int(n) < len(recipients) {
				last[n] = routingAttempt{routedRecipient{recipients[n].Address, a.Router}, strings.ToLower(a.Host)}
			}
		}
	}
	for _, r := range rec.history.Records {
		switch e := r.Event.(type) {
		case *event.Expanded:
			for i := range e.Children {
				recipients = append(recipients, e.Children[i].Recipient)
			}
		case *event.Edited:
			edited = true
			for i := range e.Add {
				recipients = append(recipients, e.Add[i].Recipient)
			}
		case *event.Deferred:
			if e.Attempt.Router != "" && e.Attempt.Host != "" {
				setLast(e.Recipients, &e.Attempt, true)
			}
		case *event.Delivered:
			setLast(e.Recipients, &e.Attempt, e.Attempt.Router != "")
			for _, n := range e.Recipients {
				if int(n) < len(recipients) {
					delivered = append(delivered, routedRecipient{recipients[n].Address, e.Attempt.Router})
				}
			}
		case *event.Failed:
			setLast(e.Recipients, &e.Attempt, e.Attempt.Router != "" || e.Error == event.ErrorRouting)
		}
	}
	return slices.Collect(maps.Values(last)), delivered
}

// anyHost stands for the hosts of a target that its router does not name.
const anyHost = ""

// possibleHosts returns the names of the hosts that a target may deliver to, in lowercase. A replay does not
// look up MX records.
func possibleHosts(t *route.Target) (names []string) {
	if len(t.Hosts) == 0 || t.UnresolvedMX {
		return []string{anyHost}
	}
	for _, h := range t.Hosts {
		names = append(names, strings.ToLower(h.Name))
	}
	return names
}

// usedHost reports whether the attempt may have gone to the named host, which the resolver's search list may have
// completed.
func (a routingAttempt) usedHost(name string) bool {
	return name == anyHost || a.host == "" || a.host == name || strings.HasPrefix(a.host, name+".")
}

// computedHostsCaveats says what the self-check cannot detect in the routers of f.
func computedHostsCaveats(f *config.File) (caveats []string) {
	for _, name := range compile.RoutersWithComputedHosts(f) {
		caveats = append(caveats, "Router "+name+" computes its hosts, and the preview uses the tables as they are now. "+
			"It did not evaluate past table edits that changed only a port or an MX name, because the history does not record those.")
	}
	return caveats
}

// contradicts reports whether a replay differs from the record. A replay with an unknown result does not.
func (s *configReplayer) contradicts(m *recordedMail, p *smtp.ReplayResult, outcomes []recipientOutcome) bool {
	if slices.ContainsFunc(p.GivenRecipients, func(n smtp.ReplayedRecipient) bool { return n.MissingInput != "" }) {
		return false
	}
	// The record is a rejection, so the replay must reject every recipient with the same code.
	if m.history == nil {
		code, _, _ := strings.Cut(m.Rejection.Reply, " ")
		return slices.ContainsFunc(outcomes, func(f recipientOutcome) bool {
			return !isRejected(&f.RecipientOutcome) || !strings.HasPrefix(f.Reply, code)
		})
	}
	a := m.history.Accepted()
	sameAddress := func(a, b mail.Recipient) bool { return a.Address == b.Address }
	if p.Sender != a.Envelope.From || !slices.EqualFunc(p.Recipients, a.Envelope.Recipients, sameAddress) {
		return true
	}
	if m.generated == nil && s.changes.affectAny("priorities") && p.Priority != a.Envelope.Priority { // the client may have requested it
		return true
	}
	for n := range uint32(len(p.Recipients)) {
		isHeld := func(t event.PolicyAction) bool { return t.Hold && t.AppliesTo(n) }
		if slices.ContainsFunc(p.PolicyActions, isHeld) != slices.ContainsFunc(a.PolicyActions, isHeld) {
			return true
		}
	}
	if slices.ContainsFunc(outcomes, func(f recipientOutcome) bool { return f.unknownReason != "" }) {
		return false
	}
	return slices.ContainsFunc(m.routes, func(a routingAttempt) bool { return !slices.ContainsFunc(s.routed[a.routedRecipient], a.usedHost) })
}

// EarlierConfig is a configuration that was in effect before the current one.
type EarlierConfig struct {
	From, Until time.Time
	// RolledBack is set if a rollback ended it.
	RolledBack bool
	// Open compiles it. The caller closes the result.
	Open func(context.Context) (*Configuration, error)
}

// applyDelay is how long after its push the nodes may still run the preceding configuration.
const applyDelay = 10 * time.Second

// earlierReplayers replays mail through earlier configurations. It opens them when they are first needed, and closes
// them once the replay has passed their period.
type earlierReplayers struct {
	all     []EarlierConfig
	changes Changes
	// open maps indexes in all to their sides, or to nil if they cannot be compiled.
	open map[int]*configReplayer
}

// reproduce reports whether a configuration that was in effect when m arrived gives its recorded result.
func (p *earlierReplayers) reproduce(ctx context.Context, m *recordedMail) bool {
	for i, e := range p.all {
		if m.At.After(e.Until.Add(applyDelay)) {
			p.release(i)
			continue
		}
		if m.At.Before(e.From) {
			break
		}
		if s := p.replayer(ctx, i); s != nil {
			replayed := *m
			replayed.greylisted = nil
			outcomes, differs, err := s.replay(ctx, &replayed)
			if err == nil && !differs && !slices.ContainsFunc(outcomes, func(f recipientOutcome) bool { return f.unknownReason != "" }) {
				return true
			}
		}
	}
	return false
}

// replayer returns the side for the i-th configuration, or nil if it cannot be compiled, as when a table is gone.
func (p *earlierReplayers) replayer(ctx context.Context, i int) *configReplayer {
	s, tried := p.open[i]
	if tried {
		return s
	}
	if c, err := p.all[i].Open(ctx); err == nil {
		s, err = newConfigReplayer(c, p.changes, true)
		if err != nil {
			s = nil
			c.Close()
		}
	}
	p.open[i] = s
	return s
}

// release closes the i-th configuration if it is open.
func (p *earlierReplayers) release(i int) {
	if s := p.open[i]; s != nil {
		s.config.Close()
		p.open[i] = nil
	}
}

// close closes all configurations.
func (p *earlierReplayers) close() {
	for i := range p.open {
		p.release(i)
	}
}
