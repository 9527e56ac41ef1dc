package dns

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/miekg/dns"
)

const (
	// maxClientQueries limits concurrent queries about clients. They have their own limit because a client
	// controls which name servers are queried, and unresponsive ones must not delay outbound mail.
	maxClientQueries = 256
	// maxPTRNames is the number of PTR names checked per address.
	maxPTRNames = 8
)

// LookupAddr returns the forward-confirmed reverse DNS name of addr, or "" if it has none (RFC 8601, section
// 2.7.3: iprev). Any error wraps ErrTemporary.
func (r *Resolver) LookupAddr(ctx context.Context, addr netip.Addr) (string, error) {
	addr = addr.Unmap().WithZone("")
	reverse, err := dns.ReverseAddr(addr.String())
	if err != nil {
		return "", nil // not a valid address
	}
	a := r.lookupForClient(ctx, question{reverse, dns.TypePTR})
	if a.err != nil {
		return "", reverseLookupError(addr, a.err)
	}
	var lookupErr error
	for _, record := range a.records[:min(len(a.records), maxPTRNames)] {
		ptr, ok := record.(*dns.PTR)
		if !ok {
			continue
		}
		name, err := toFQDN(ptr.Ptr)
		if err != nil {
			continue
		}
		has, err := r.resolvesTo(ctx, name, addr)
		if has {
			return Canonical(name), nil
		}
		if err != nil {
			lookupErr = err
		}
	}
	return "", reverseLookupError(addr, lookupErr)
}

// reverseLookupError wraps a temporary failure of the reverse lookup for addr. It returns nil for success and
// for a negative answer.
func reverseLookupError(addr netip.Addr, err error) error {
	if err == nil || isNegative(err) {
		return nil
	}
	return fmt.Errorf("reverse lookup for %s: %w", addr, err)
}

// resolvesTo reports whether addr is one of the addresses of name.
func (r *Resolver) resolvesTo(ctx context.Context, name string, addr netip.Addr) (bool, error) {
	for _, known := range literalAddrs(name) {
		if known == addr || (known.IsLoopback() && addr.IsLoopback()) {
			return true, nil
		}
	}
	qtype := dns.TypeAAAA
	if addr.Is4() {
		qtype = dns.TypeA
	}
	a := r.lookupForClient(ctx, question{name, qtype})
	if a.err != nil {
		if isNegative(a.err) {
			return false, nil
		}
		return false, a.err
	}
	for _, record := range a.records {
		var list []netip.Addr
		switch record := record.(type) {
		case *dns.A:
			list = appendAddr(nil, record.A.To4())
		case *dns.AAAA:
			list = appendAddr(nil, record.AAAA.To16())
		}
		if len(list) > 0 && list[0] == addr {
			return true, nil
		}
	}
	return false, nil
}

// lookupForClient answers q through the cache for client-supplied names.
func (r *Resolver) lookupForClient(ctx context.Context, q question) answer {
	start := time.Now()
	a, hit := r.clientCache.get(ctx, q)
	traceLookup(ctx, q, a.err, hit, time.Since(start))
	if isContextError(a.err) && !errors.Is(a.err, ErrTemporary) {
		a.err = fmt.Errorf("%w: %w", ErrTemporary, a.err)
	}
	return a
}
