package site

import (
	"cmp"
	"sync/atomic"
	"time"

	"quorumta/delivery/limit"
	"quorumta/delivery/route"
	"quorumta/internal/policy/providers"
	"quorumta/mail"
)

// standing is what the table of known sites says of a site, and how well its limits fit.
type standing struct {
	reader atomic.Pointer[reader]
	// limited: mail has waited for a limit since watched, and taken messages have arrived. The site's
	// mutex owns watched and taken.
	limited atomic.Bool
	watched time.Time
	taken   int
}

// reader reads the replies of one site.
type reader struct {
	table    *providers.Table
	provider providers.Provider
	// named: the operator has named the hosts. scaled: the site has its provider's limits.
	named, scaled bool
	// last is the latest reply, which one attempt asks about several times.
	last atomic.Pointer[matched]
}

type matched struct {
	reply mail.Reply
	row   providers.Row
}

// ProviderRule has the limits of a target at a provider, multiplied by scale; 0 means 1. It is nil
// if there are none. Hosts that the operator has named have none: they are ours, or we are their
// customer.
func ProviderRule(p providers.Provider, t route.Target, scale float64) *limit.Rule {
	if p.Off || t.Named || p.Connections+p.MessagesPerMinute+p.MessagesPerConnection == 0 {
		return nil
	}
	scale = min(cmp.Or(scale, 1), float64(max(1, p.GrowsTo)))
	scaled := func(n int) int { return max(min(n, 1), int(float64(n)*scale)) }
	rule := &limit.Rule{Name: "known:" + p.Name, Connections: scaled(p.Connections), MessagesPerMinute: scaled(p.MessagesPerMinute)}
	if t.Way == nil || t.Way.Limits.Messages == 0 { // else the transport says how many
		rule.MessagesPerConnection = p.MessagesPerConnection
	}
	return rule
}

// providerKey names a provider's limits for a site. They hold for each address that mail leaves
// from, since providers count so.
func providerKey(site string) string { return "known/" + site }

// Provider is the name of the provider to whom all hosts of the site belong; "": there is none.
func (s *Site) Provider() string { return s.reader.Load().provider.Name }

// Match is the row of the table of known sites for a reply of the site; the zero Row if none fits.
func (s *Site) Match(reply mail.Reply) providers.Row {
	r := s.reader.Load()
	if last := r.last.Load(); last != nil && last.reply == reply {
		return last.row
	}
	row := r.table.Match(r.provider.Name, reply)
	if row.Do == providers.Pause && r.named && row.Provider != "" {
		row.Do = providers.Slow // all our mail may go there
	}
	r.last.Store(&matched{reply, row})
	return row
}

// GrowsTo is how many times its provider's limits the site may get; 0 if it does not have these.
func (s *Site) GrowsTo() int {
	if r := s.reader.Load(); r.scaled {
		return max(1, r.provider.GrowsTo)
	}
	return 0
}

// Watch is called when the site has taken a message. Once in a period it reports that the period is
// over, and whether the limits were tight in it: mail has waited for them, and this node has sent a
// tenth of the rate. A few messages wait too, for this node's part of a limit, and prove nothing.
func (s *Site) Watch(period time.Duration) (over, tight bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.set.o.Now()
	if s.taken++; now.Sub(s.watched) < period {
		return false, false
	}
	over = now.Sub(s.watched) < 2*period // after a silence it begins anew
	if l := s.allow.Load(); s.limited.Swap(false) && l != nil {
		tight = float64(10*s.taken) >= float64((*l)[0].terms.Load().rule.MessagesPerMinute)*period.Minutes()
	}
	s.watched, s.taken = now, 0
	return over, tight
}
