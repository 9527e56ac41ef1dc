package forecast

import (
	"context"
	"slices"
	"strings"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/smtp"
)

// The preview checks itself: a prediction counts only if a replay through the configuration that handled the
// mail gives the recorded result. Otherwise the replay lacks something that mattered, such as an old version of
// a table or a rate limit counter, and would lack it for the proposed configuration too.

// routed is a final recipient and the router that decided on it, or "" if none did.
type routed struct {
	to     mail.Address
	router string
}

// recordedRoutes returns the routing decisions that the history shows, and those that led to a delivery. It
// omits recipients that an operator added.
func (m *recorded) recordedRoutes() (all, delivered []routed) {
	if m.history == nil {
		return nil, nil
	}
	recipients := slices.Clip(m.history.Accepted().Envelope.Recipients)
	edited := false
	add := func(list []routed, numbers []uint32, router string) []routed {
		for _, n := range numbers {
			if int(n) < len(recipients) {
				list = append(list, routed{recipients[n].Address, router})
			}
		}
		return list
	}
	for _, r := range m.history.Records {
		switch e := r.Event.(type) {
		case *event.Expanded:
			for i := range e.Into {
				recipients = append(recipients, e.Into[i].Recipient)
			}
		case *event.Edited:
			edited = true
			for i := range e.Add {
				recipients = append(recipients, e.Add[i].Recipient)
			}
		case *event.Delivered:
			if delivered = add(delivered, e.Recipients, e.Attempt.Router); !edited && e.Attempt.Router != "" {
				all = add(all, e.Recipients, e.Attempt.Router)
			}
		case *event.Failed:
			if !edited && (e.Attempt.Router != "" || e.Error == event.ErrorRouting) {
				all = add(all, e.Recipients, e.Attempt.Router)
			}
		}
	}
	return all, delivered
}

// contradicts reports whether a replay differs from the record. A replay with an unknown result does not.
func (s *side) contradicts(m *recorded, p *smtp.Replayed, fates []fate) bool {
	if slices.ContainsFunc(p.Named, func(n smtp.Named) bool { return n.Unknown != "" }) {
		return false
	}
	if m.history == nil {
		code, _, _ := strings.Cut(m.Refused.Reply, " ")
		return slices.ContainsFunc(fates, func(f fate) bool { return !isRejected(&f.Fate) || !strings.HasPrefix(f.Reply, code) })
	}
	a := m.history.Accepted()
	sameAddress := func(a, b mail.Recipient) bool { return a.Address == b.Address }
	if p.Sender != a.Envelope.From || !slices.EqualFunc(p.Recipients, a.Envelope.Recipients, sameAddress) {
		return true
	}
	if m.report == nil && s.changes.touch("priorities") && p.Priority != a.Envelope.Priority { // the client may have requested it
		return true
	}
	for n := range uint32(len(p.Recipients)) {
		holds := func(t event.Treatment) bool { return t.Hold && t.Of(n) }
		if slices.ContainsFunc(p.Treatments, holds) != slices.ContainsFunc(a.Treatments, holds) {
			return true
		}
	}
	if slices.ContainsFunc(fates, func(f fate) bool { return f.unknown != "" }) {
		return false
	}
	return slices.ContainsFunc(m.routes, func(r routed) bool { return !s.routed[r] })
}

// Earlier is a configuration that was in effect before the current one.
type Earlier struct {
	From, Until time.Time
	// RolledBack is set if a rollback ended it.
	RolledBack bool
	// Open compiles it. The caller closes the result.
	Open func(context.Context) (*Configuration, error)
}

// applyDelay is how long after its push the nodes may still run the preceding configuration.
const applyDelay = 10 * time.Second

// predecessors replays mail through earlier configurations. It opens them when they are first needed, and closes
// them once the replay has passed their period.
type predecessors struct {
	all     []Earlier
	changes Changes
	// open maps indexes in all to their sides, or to nil if they cannot be compiled.
	open map[int]*side
}

// reproduce reports whether a configuration that was in effect when m arrived gives its recorded result.
func (p *predecessors) reproduce(ctx context.Context, m *recorded) bool {
	for i, e := range p.all {
		if m.At.After(e.Until.Add(applyDelay)) {
			p.release(i)
			continue
		}
		if m.At.Before(e.From) {
			break
		}
		if s := p.side(ctx, i); s != nil {
			again := *m
			again.greylisted = nil
			fates, differs, err := s.play(ctx, &again)
			if err == nil && !differs && !slices.ContainsFunc(fates, func(f fate) bool { return f.unknown != "" }) {
				return true
			}
		}
	}
	return false
}

// side returns the side for the i-th configuration, or nil if it cannot be compiled, as when a table is gone.
func (p *predecessors) side(ctx context.Context, i int) *side {
	s, tried := p.open[i]
	if tried {
		return s
	}
	if c, err := p.all[i].Open(ctx); err == nil {
		if s, err = newSide(c, p.changes, true); err != nil {
			s = nil
			c.Close()
		}
	}
	p.open[i] = s
	return s
}

// release closes the i-th configuration if it is open.
func (p *predecessors) release(i int) {
	if s := p.open[i]; s != nil {
		s.config.Close()
		p.open[i] = nil
	}
}

// close closes all configurations.
func (p *predecessors) close() {
	for i := range p.open {
		p.release(i)
	}
}
