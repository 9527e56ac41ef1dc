// Package sorting sorts the recipients of a message by where its mail goes, as
// the routers say.
package sorting

import (
	"context"

	"quorumta/delivery/recipient"
	"quorumta/delivery/route"
	"quorumta/internal/policy"
	"quorumta/internal/security/tlspolicy"
	"quorumta/mail"
	"quorumta/queue/state"
)

// Places are what the routers made of recipients.
type Places struct {
	// Groups are recipients by site, in the order of the first of each.
	Groups []Group
	// Ended are those that go nowhere, or not now, by what is said of them.
	Ended []Ended
	// Expanded are those that others come in the place of.
	Expanded []One
}

// Group is the recipients that go to one site by one router, and of which the
// same is said.
type Group struct {
	Target route.Target
	// WaysOut are nil, or all sites that may take the mail, in the order for this message.
	// Target is one of them.
	WaysOut    *route.WaysOut
	Router     string
	Handling   mail.Handling
	Recipients []uint32
}

// Targets are all sites that may take the group's mail, the best first.
func (g *Group) Targets() []route.Target {
	if g.WaysOut == nil {
		return []route.Target{g.Target}
	}
	return g.WaysOut.Targets
}

// Ended is recipients whose errors are told to the same address.
type Ended struct {
	Handling mail.Handling
	List     []One
}

// One is a recipient and what the routers decided for it.
type One struct {
	N        uint32
	Decision route.Decision
}

// Rules are what recipients are sorted by.
type Rules struct {
	Router *route.Table
	// TLS finds out what domains demand of connections; nil: nobody asks them.
	TLS *tlspolicy.Checker
	// Forwards says that what is forwarded goes out with another reverse-path.
	Forwards bool
	// Vars reports whether expressions look at variables when mail leaves by a
	// transport. Otherwise recipients go together that differ in these alone; nil: they
	// always do.
	Vars func(transport string) bool
	// Hosts are those that an operator has named for a recipient; nil: only those of the message count.
	Hosts func(m *state.Message, n uint32) []string
	// Leaving adds to a target how a recipient's mail leaves for it; an error says
	// that it cannot leave now.
	Leaving func(ctx context.Context, t route.Target, f *policy.Facts, id mail.MessageID) (route.Target, error)
}

// place is what the recipients of a group have in common.
type place struct {
	router, target, handling, domain string
	forwarded                        bool // which may go out with another reverse-path
}

// Sort asks the routers about recipients of a message.
func (r *Rules) Sort(ctx context.Context, office recipient.Opener, m *state.Message, recipients []uint32) (all Places) {
	groups, endings := map[place]int{}, map[string]int{}
	fields := recipient.Header(office, &m.Accepted)
	for _, n := range recipients {
		q := recipient.Request(m, n, fields)
		if r.Hosts != nil {
			q.Hosts = r.Hosts(m, n)
		}
		decision := r.leaving(ctx, r.Router.Route(ctx, q), q.Facts, m.Accepted.ID)
		handling := m.Handling(n).And(decision.Handling)
		switch decision.Kind {
		case route.Deliver:
			g := Group{WaysOut: decision.WaysOut, Target: decision.Target, Router: decision.Router, Handling: handling}
			key := r.place(ctx, &g, &m.Accepted.Envelope, q.Facts.Rcpt.Domain)
			key.forwarded = r.Forwards && Forwarded(m, n)
			i, ok := groups[key]
			if !ok {
				i = len(all.Groups)
				groups[key] = i
				all.Groups = append(all.Groups, g)
			}
			all.Groups[i].Recipients = append(all.Groups[i].Recipients, n)
		case route.Expand:
			all.Expanded = append(all.Expanded, One{n, decision})
		default:
			r.TLS.Bogus(decision.Bogus)
			handling.Vars = nil // reports do not look at them
			i, ok := endings[handling.Key()]
			if !ok {
				i = len(all.Ended)
				endings[handling.Key()] = i
				all.Ended = append(all.Ended, Ended{Handling: handling})
			}
			all.Ended[i].List = append(all.Ended[i].List, One{n, decision})
		}
	}
	return all
}

// place completes the targets of a group by what TLS must be like, and returns what a recipient in
// the domain has in common with the others of the group.
func (r *Rules) place(ctx context.Context, g *Group, e *mail.Envelope, domain string) place {
	key, vars := place{router: g.Router}, false
	targets := g.Targets()
	for i := range targets {
		t := &targets[i]
		t.Secure(ctx, r.TLS, e)
		if i > 0 {
			key.target += "\n"
		}
		key.target += t.Key
		vars = vars || r.Vars != nil && r.Vars(t.Transport)
		if t.Way != nil && t.Way.Limits.OneDomain {
			key.domain = domain
		}
	}
	if g.Target = targets[0]; !vars {
		g.Handling.Vars = nil
	}
	key.handling = g.Handling.Key()
	return key
}

// leaving adds to where a recipient's mail goes how it leaves for it; it waits
// where it cannot.
func (r *Rules) leaving(ctx context.Context, x route.Decision, facts *policy.Facts, id mail.MessageID) route.Decision {
	if x.Kind != route.Deliver {
		return x
	}
	if x.WaysOut != nil {
		return r.leavingByAny(ctx, x, facts, id)
	}
	target, err := r.Leaving(ctx, x.Target, facts, id)
	if err != nil {
		return route.Decision{Kind: route.Defer, Router: x.Router, Reply: mail.Reply{Code: 451, Enhanced: "4.3.5", Text: err.Error()}}
	}
	x.Target = target
	return x
}

// leavingByAny is leaving for several ways out, which it puts in the order for the message. The
// mail waits only where it can leave by none.
func (r *Rules) leavingByAny(ctx context.Context, x route.Decision, facts *policy.Facts, id mail.MessageID) route.Decision {
	ways := route.WaysOut{Incomplete: x.WaysOut.Incomplete}
	var last route.Decision
	for _, t := range x.WaysOut.Ordered(id) {
		t.Data = x.Target.Data
		if last = r.leaving(ctx, route.Decision{Kind: route.Deliver, Router: x.Router, Target: t}, facts, id); last.Kind == route.Deliver {
			ways.Targets = append(ways.Targets, last.Target)
		} else {
			ways.Incomplete = true
		}
	}
	if len(ways.Targets) == 0 {
		return last
	}
	x.Target, x.WaysOut = ways.Targets[0], &ways
	return x
}

// Forwarded reports whether a recipient stands in the place of another address:
// its mail goes on from here, though its sender did not send it there. One in its
// own place, as beside a copy, does not.
func Forwarded(m *state.Message, n uint32) bool {
	if m.Recipients[n].Parent == 0 {
		return false
	}
	list := m.Ancestors(n)
	return m.Recipients[list[len(list)-1]].Address != m.Recipients[n].Address
}
