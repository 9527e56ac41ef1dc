package verify

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/internal/policy"
	"quorumta/internal/security/tlspolicy"
	"quorumta/mail"
)

const (
	// takenTime is how long a host's yes is remembered, and refusedTime its no: somebody
	// may be there an hour later.
	takenTime   = 24 * time.Hour
	refusedTime = 15 * time.Minute
	// restTime is how long a host is left alone that could not be asked.
	restTime = 30 * time.Second
	// mostAsked is how many connections ask one site at a time, and mostKnown how many
	// answers are remembered.
	mostAsked = 5
	mostKnown = 100_000
)

// HopsOptions say what Hops work with.
type HopsOptions struct {
	// Sites have the connections.
	Sites *site.Set
	// Router and TLS are the routers, and what connections must be like, as they are now.
	// Of TLS, or what it gives, nil asks nobody.
	Router func() *route.Table
	TLS    func() *tlspolicy.Checker
	// Exchangers route to the mail exchangers of any domain, for senders.
	Exchangers *route.Table
	// Others is what other nodes have heard; nil: there are none.
	Others Memory
	// Now is the clock; nil means time.Now.
	Now func() time.Time
}

// Memory is what all nodes remember for a while. It may forget sooner. It is used by many
// sessions at once, and answers soon.
type Memory interface {
	// Noted reports whether a name was noted within the time that it was to be kept.
	Noted(ctx context.Context, name string, keep time.Duration) bool
	Note(ctx context.Context, name string, keep time.Duration)
}

// Hops ask hosts whether they take mail for somebody. They serve many sessions at once.
type Hops struct {
	o     HopsOptions
	mu    sync.Mutex
	known map[string]known
	sites map[string]*asked
}

// known is what a host has said of an address.
type known struct {
	takes bool
	until time.Time
}

// asked is a site that is being asked, or cannot be.
type asked struct {
	// turns has a place for each connection.
	turns chan struct{}
	rests time.Time
	why   error
}

// NewHops makes them.
func NewHops(o HopsOptions) *Hops {
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.TLS == nil {
		o.TLS = func() *tlspolicy.Checker { return nil }
	}
	return &Hops{o: o, known: map[string]known{}, sites: map[string]*asked{}}
}

// Recipient reports whether the next hop takes the recipient of the facts. Whom the routers do
// not know it does not, and for whom no other host is asked on delivery it does. An error means
// that nobody can tell now, as where the host defers.
func (h *Hops) Recipient(ctx context.Context, facts *policy.Facts) (bool, error) {
	d, f, err := follow(ctx, h.o.Router(), facts)
	if err != nil {
		return false, err
	}
	return h.verify(ctx, d, f)
}

// Sender reports whether the host that reports to the sender of the facts would go to takes
// them. Where the routers have no way for its domain, its mail exchangers are asked. There is
// always somebody to take what the null sender gets.
func (h *Hops) Sender(ctx context.Context, facts *policy.Facts) (bool, error) {
	if facts.Sender.IsNull() {
		return true, nil
	}
	to := *facts
	to.Sender, to.Rcpt = mail.Address{}, facts.Sender
	d, f, err := follow(ctx, h.o.Router(), &to)
	if err == nil && d.Kind == route.Fail && d.Router == "" && h.o.Exchangers != nil {
		d, f, err = follow(ctx, h.o.Exchangers, &to)
	}
	if err != nil {
		return false, err
	}
	return h.verify(ctx, d, f)
}

// verify asks the host that the routers have decided on.
func (h *Hops) verify(ctx context.Context, d route.Decision, f *policy.Facts) (bool, error) {
	if d.Kind != route.Deliver || !h.o.Sites.Verifies(d.Target) {
		return d.Kind != route.Fail, nil
	}
	target, err := h.o.Sites.Leaving(d.Target, f, "")
	if err != nil {
		return false, err
	}
	target.Secure(ctx, h.o.TLS(), &mail.Envelope{})
	key := f.Rcpt.Key() + " at " + target.Key
	if takes, ok := h.remembered(ctx, key); ok {
		return takes, nil
	}
	s, err := h.turn(ctx, target.Key)
	if err != nil {
		return false, err
	}
	defer func() { <-s.turns }()
	reply, failure := h.o.Sites.Site(target).Takes(ctx, f.Rcpt)
	if failure != nil {
		err := fmt.Errorf("cannot query %s to verify <%s>: %s", failure.Host, f.Rcpt, failure.Reply)
		h.rest(ctx, s, err)
		return false, err
	}
	if !reply.Positive() && reply.Code/100 != 5 {
		return false, fmt.Errorf("the next hop's reply for <%s>: %s", f.Rcpt, reply)
	}
	takes := reply.Positive()
	h.remember(key, takes)
	if h.o.Others != nil {
		h.o.Others.Note(ctx, noted(key, takes), kept(takes))
	}
	return takes, nil
}

// kept is how long an answer is remembered.
func kept(takes bool) time.Duration {
	if takes {
		return takenTime
	}
	return refusedTime
}

// noted is how an answer is called among nodes.
func noted(key string, takes bool) string {
	if takes {
		return "takes " + key
	}
	return "refuses " + key
}

// remembered is what this node has heard, or another.
func (h *Hops) remembered(ctx context.Context, key string) (takes, ok bool) {
	h.mu.Lock()
	k, ok := h.known[key]
	h.mu.Unlock()
	if ok && h.o.Now().Before(k.until) {
		return k.takes, true
	}
	if h.o.Others != nil {
		for _, takes := range []bool{false, true} { // the newer one where both are known
			if h.o.Others.Noted(ctx, noted(key, takes), kept(takes)) {
				return takes, true
			}
		}
	}
	return false, false
}

func (h *Hops) remember(key string, takes bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.o.Now()
	if len(h.known) >= mostKnown {
		left := mostKnown / 10 // it is looked at seldom, and then for what can go
		for key, k := range h.known {
			if now.After(k.until) || left > 0 {
				delete(h.known, key)
				left--
			}
		}
	}
	h.known[key] = known{takes, now.Add(kept(takes))}
}

// errBusy: others ask the site, and it is slow.
var errBusy = errors.New("too many address verifications are in progress at the next hop")

// turn waits until the site may be asked. The caller gives the turn back.
func (h *Hops) turn(ctx context.Context, key string) (*asked, error) {
	h.mu.Lock()
	s := h.sites[key]
	now := h.o.Now()
	if s == nil {
		for key, x := range h.sites { // few are asked at a time
			if len(x.turns) == 0 && now.After(x.rests) {
				delete(h.sites, key)
			}
		}
		s = &asked{turns: make(chan struct{}, mostAsked)}
		h.sites[key] = s
	}
	rests, why := s.rests, s.why
	h.mu.Unlock()
	if now.Before(rests) {
		return nil, why
	}
	select {
	case s.turns <- struct{}{}:
		return s, nil
	case <-ctx.Done():
		return nil, errBusy
	}
}

// rest leaves a site alone that could not be asked, unless it was the client who did not wait.
func (h *Hops) rest(ctx context.Context, s *asked, why error) {
	if errors.Is(ctx.Err(), context.Canceled) {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	s.rests, s.why = h.o.Now().Add(restTime), why
}
