package dns

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/miekg/dns"
)

const (
	// mostReverse is how many questions about clients are under way at once. They
	// have places of their own: whoever connects chooses the name servers that are
	// asked, and silent ones must not be in the way of mail.
	mostReverse = 256
	// maxClaimed is how many names of an address are looked at.
	maxClaimed = 8
)

// LookupAddr returns the name of an address that has the address, too; "" where
// it has none (RFC 8601, section 2.7.3: iprev). The error is ErrTemporary, where
// nobody can tell.
func (r *Resolver) LookupAddr(ctx context.Context, addr netip.Addr) (string, error) {
	addr = addr.Unmap().WithZone("")
	reverse, err := dns.ReverseAddr(addr.String())
	if err != nil {
		return "", nil // no address
	}
	a := r.about(ctx, question{reverse, dns.TypePTR})
	if a.err != nil {
		return "", unlessFinal(addr, a.err)
	}
	var unknown error
	for _, record := range a.records[:min(len(a.records), maxClaimed)] {
		ptr, ok := record.(*dns.PTR)
		if !ok {
			continue
		}
		name, err := absolute(ptr.Ptr)
		if err != nil {
			continue
		}
		has, err := r.has(ctx, name, addr)
		if has {
			return Canonical(name), nil
		}
		if err != nil {
			unknown = err
		}
	}
	return "", unlessFinal(addr, unknown)
}

func unlessFinal(addr netip.Addr, err error) error {
	if err == nil || final(err) {
		return nil
	}
	return fmt.Errorf("reverse lookup for %s: %w", addr, err)
}

// has reports whether a name has an address.
func (r *Resolver) has(ctx context.Context, name string, addr netip.Addr) (bool, error) {
	for _, known := range local(name) {
		if known == addr || known.IsLoopback() && addr.IsLoopback() {
			return true, nil
		}
	}
	qtype := dns.TypeAAAA
	if addr.Is4() {
		qtype = dns.TypeA
	}
	a := r.about(ctx, question{name, qtype})
	if a.err != nil {
		if final(a.err) {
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

// about asks what has to do with a client.
func (r *Resolver) about(ctx context.Context, q question) answer {
	a, _ := r.clients.get(ctx, q)
	if abandoned(a.err) && !errors.Is(a.err, ErrTemporary) {
		a.err = fmt.Errorf("%w: %w", ErrTemporary, a.err)
	}
	return a
}
