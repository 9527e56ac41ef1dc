package logsink

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"
)

const (
	// resolveInterval is how often the name of a syslog server is resolved, and resolveTimeout limits each lookup.
	resolveInterval = 20 * time.Second
	resolveTimeout  = 15 * time.Second
)

// Follower is a Sink whose destination can move to another address.
type Follower interface {
	// Follow watches the destination's name until ctx ends. Writes do not wait for it.
	Follow(ctx context.Context)
}

// lookupFunc has the signature of net.Resolver.LookupNetIP.
type lookupFunc func(ctx context.Context, network, host string) ([]netip.Addr, error)

// dnsAnswer holds the addresses of a name.
type dnsAnswer struct {
	addresses []netip.Addr
	// failed lists the networks, ip4 or ip6, whose addresses are unknown.
	failed []string
}

// resolve looks up each address family by itself, because a combined lookup hides the failure of one.
func resolve(ctx context.Context, lookup lookupFunc, host string) *dnsAnswer {
	answer := &dnsAnswer{}
	for _, network := range []string{"ip4", "ip6"} {
		lookupCtx, cancel := context.WithTimeout(ctx, resolveTimeout)
		addresses, err := lookup(lookupCtx, network, host)
		cancel()
		if err != nil && !isNoAddress(err) {
			answer.failed = append(answer.failed, network)
		}
		for _, address := range addresses {
			answer.addresses = append(answer.addresses, address.Unmap().WithZone(""))
		}
	}
	return answer
}

// isNoAddress reports whether a lookup has found that a name has no address of the requested family.
func isNoAddress(err error) bool {
	var otherFamily *net.AddrError
	var dns *net.DNSError
	return errors.As(err, &otherFamily) || (errors.As(err, &dns) && dns.IsNotFound)
}

// replaces reports whether the name resolves to other addresses, and is known not to resolve to the given one.
func (a *dnsAnswer) replaces(address netip.Addr) bool {
	address = address.Unmap().WithZone("")
	network := "ip6"
	if address.Is4() {
		network = "ip4"
	}
	return len(a.addresses) > 0 && !slices.Contains(a.failed, network) && !slices.Contains(a.addresses, address)
}

// Follow implements Follower. It resolves the server's name periodically and after each reconnection until ctx ends, so
// that the sink notices a new address. If the old server is switched off, writes never fail over UDP, and only after
// many minutes over TCP.
func (s *syslogSink) Follow(ctx context.Context) {
	host, _, err := net.SplitHostPort(s.address)
	_, parseErr := netip.ParseAddr(host)
	if s.network == "unix" || err != nil || host == "" || parseErr == nil {
		return
	}
	ticker := time.NewTicker(resolveInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		case <-s.reopened:
		}
		s.answer.Store(resolve(ctx, s.lookup, host))
	}
}

// Reopen implements Sink.
func (s *syslogSink) Reopen() {
	select {
	case s.reopened <- struct{}{}:
	default: // a lookup is already due
	}
}

// reconnectIfMoved replaces the connection if its address has left the latest DNS answer. While the new address accepts
// no connection, the old one stays in use.
func (s *syslogSink) reconnectIfMoved() {
	answer := s.answer.Swap(nil)
	if answer == nil || s.conn == nil {
		return
	}
	remote, err := netip.ParseAddrPort(s.conn.RemoteAddr().String())
	if err != nil || !answer.replaces(remote.Addr()) {
		return
	}
	old := s.conn
	if s.dialNetwork() == nil {
		_ = old.Close()
	}
}
