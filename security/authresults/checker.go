package authresults

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"quorumta/dns"
	"quorumta/mail"
	"quorumta/security/spf"
)

// Options are the settings of a Checker.
type Options struct {
	Resolver *dns.Resolver
	// Hostname is the authserv-id (RFC 8601, section 2.5) and the receiver name in SPF explanations.
	Hostname string
	// Timeout limits the DNS lookups for each of SPF, DKIM, DMARC and ARC. 0 means 20 seconds, the minimum in RFC
	// 7208, section 4.6.4.
	Timeout time.Duration
	// Now is the wall clock. If nil, time.Now is used.
	Now func() time.Time
}

// Checker authenticates inbound mail. It keeps no state between messages and is safe for concurrent use.
type Checker struct {
	o Options
	// readers pools read buffers, which are larger than most messages.
	readers sync.Pool
}

// New returns a Checker, filling in defaults for unset options.
func New(o Options) *Checker {
	if o.Timeout == 0 {
		o.Timeout = 20 * time.Second
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	return &Checker{o: o}
}

// CheckSPF checks whether ip may send mail for sender or, if the sender is null, for the HELO name (RFC 7208,
// section 2.4). If ctx ends first, the result is "temperror".
func (c *Checker) CheckSPF(ctx context.Context, ip netip.Addr, helo string, sender mail.Address) SPF {
	ctx, cancel := context.WithTimeout(ctx, c.o.Timeout)
	defer cancel()
	found := SPF{Helo: sender.IsNull(), Domain: helo}
	if !found.Helo {
		found.Domain = sender.Domain
		found.Sender = sender.String()
		if name, err := sender.HostName(); err == nil {
			found.Domain = name
		}
	}
	v := spf.Check(ctx, c.o.Resolver.ForClients(), spf.Query{
		IP: ip, Local: sender.Local, Domain: found.Domain, Helo: helo, Receiver: c.o.Hostname, Now: c.o.Now(),
	})
	found.Result = string(v.Result)
	found.Reason = v.Reason
	found.Explanation = v.Explanation
	return found
}
