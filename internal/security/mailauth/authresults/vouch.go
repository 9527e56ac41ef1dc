package authresults

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"quorumta/internal/dns"
	"quorumta/internal/security/mailauth/spf"
	"quorumta/mail"
)

// Options are the settings of a Checker.
type Options struct {
	Resolver *dns.Resolver
	// Hostname is in whose name the results are written (authserv-id of RFC 8601,
	// section 2.5), and what explanations of SPF name as the receiver.
	Hostname string
	// Time is how long the DNS may take for each: SPF, DKIM, DMARC and ARC; 0 means 20
	// seconds (RFC 7208, section 4.6.4, wants that at least).
	Time time.Duration
	// Now is the wall clock; nil: time.Now.
	Now func() time.Time
}

// Checker judges what comes in. It asks the DNS, remembers nothing itself, and is
// safe for concurrent use.
type Checker struct {
	o Options
	// readers are used again: each is larger than most messages.
	readers sync.Pool
}

// New makes a Checker.
func New(o Options) *Checker {
	if o.Time == 0 {
		o.Time = 20 * time.Second
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	return &Checker{o: o}
}

// SPF judges whether a client may send for a sender; where that is null, for the name
// that the client gives itself (RFC 7208, section 2.4). It returns when ctx ends, with
// "temperror".
func (c *Checker) SPF(ctx context.Context, ip netip.Addr, helo string, sender mail.Address) SPF {
	ctx, cancel := context.WithTimeout(ctx, c.o.Time)
	defer cancel()
	found := SPF{Helo: sender.IsNull(), Domain: helo}
	if !found.Helo {
		found.Domain, found.Sender = sender.Domain, sender.String()
		if name, err := sender.HostName(); err == nil {
			found.Domain = name
		}
	}
	v := spf.Check(ctx, c.o.Resolver.Clients(), spf.Query{
		IP: ip, Local: sender.Local, Domain: found.Domain, Helo: helo, Receiver: c.o.Hostname, Now: c.o.Now(),
	})
	found.Result, found.Reason, found.Explanation = string(v.Result), v.Reason, v.Explanation
	return found
}
