package dns

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"
)

// LookupMX returns the domain's mail exchangers by ascending preference. ErrNoData means that the domain
// exists but has no MX records, so its addresses are used instead (RFC 5321, section 5.1).
func (r *Resolver) LookupMX(ctx context.Context, domain string) ([]MX, Origin, error) {
	records, origin, err := lookupRecords[*dns.MX](ctx, r, domain, dns.TypeMX)
	var out []MX
	for _, mx := range records {
		if host := Canonical(mx.Mx); host != "" {
			out = append(out, MX{Host: host, Preference: mx.Preference})
		}
	}
	// RFC 7505, section 3: a null MX applies only if there is no other MX record.
	if len(out) == 0 && len(records) > 0 {
		return nil, origin, fmt.Errorf("MX lookup for %s: %w", domain, ErrNullMX)
	}
	slices.SortStableFunc(out, func(a, b MX) int { return int(a.Preference) - int(b.Preference) })
	return out, origin, err
}

// LookupSRV returns the servers of a service such as _submission._tcp.example.com by ascending priority. It
// returns ErrNoService if the domain declares that it does not offer the service.
func (r *Resolver) LookupSRV(ctx context.Context, service string) ([]SRV, Origin, error) {
	records, origin, err := lookupRecords[*dns.SRV](ctx, r, service, dns.TypeSRV)
	var out []SRV
	for _, srv := range records {
		if host := Canonical(srv.Target); host != "" {
			out = append(out, SRV{Target: host, Port: srv.Port, Priority: srv.Priority, Weight: srv.Weight})
		}
	}
	if len(out) == 0 && len(records) > 0 {
		return nil, origin, fmt.Errorf("SRV lookup for %s: %w", service, ErrNoService)
	}
	slices.SortStableFunc(out, func(a, b SRV) int { return int(a.Priority) - int(b.Priority) })
	return out, origin, err
}

// LookupTXT returns the name's TXT records, with the strings of each record concatenated.
func (r *Resolver) LookupTXT(ctx context.Context, name string) ([]string, Origin, error) {
	records, origin, err := lookupRecords[*dns.TXT](ctx, r, name, dns.TypeTXT)
	var out []string
	for _, txt := range records {
		out = append(out, unescape(strings.Join(txt.Txt, "")))
	}
	return out, origin, err
}

// LookupTLSA returns the TLSA records of a TCP port of a host (RFC 6698,
// section 3).
func (r *Resolver) LookupTLSA(ctx context.Context, host string, port uint16) ([]TLSA, Origin, error) {
	records, origin, err := lookupRecords[*dns.TLSA](ctx, r, fmt.Sprintf("_%d._tcp.%s", port, host), dns.TypeTLSA)
	var out []TLSA
	for _, tlsa := range records {
		data, err := hex.DecodeString(tlsa.Certificate)
		if err != nil {
			continue // cannot happen for records parsed from the wire
		}
		out = append(out, TLSA{Usage: tlsa.Usage, Selector: tlsa.Selector, Matching: tlsa.MatchingType, Data: data})
	}
	return out, origin, err
}

// LookupCNAME returns the direct CNAME target of name and whether that one record is secure. The rest of the
// chain may be insecure (RFC 7672, section 2.2.2, "insecure CNAME"). ErrNoData means that name is not an
// alias.
func (r *Resolver) LookupCNAME(ctx context.Context, name string) (Origin, error) {
	records, origin, err := lookupRecords[*dns.CNAME](ctx, r, name, dns.TypeCNAME)
	if err != nil {
		return origin, err
	}
	return Origin{Name: Canonical(records[0].Target), Secure: origin.Secure}, nil
}

// resolutionDelay is how long to wait for the second address family once the first has addresses. RFC 8305,
// section 3, recommends 50 ms, but for interactive use. A late answer is still cached for the next lookup.
const resolutionDelay = time.Second

// LookupHost returns the name's addresses, IPv6 first. An address literal is returned as is. One address
// family is enough for success, because some name servers fail or time out only for AAAA queries.
func (r *Resolver) LookupHost(ctx context.Context, name string) ([]netip.Addr, Origin, error) {
	if addrs := literalAddrs(name); addrs != nil {
		return addrs, Origin{Name: Canonical(name)}, nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // stop waiting for the slower family
	ipv6Results := make(chan family[*dns.AAAA], 1)
	ipv4Results := make(chan family[*dns.A], 1)
	go func() { ipv6Results <- findFamily[*dns.AAAA](ctx, r, name, dns.TypeAAAA) }()
	go func() { ipv4Results <- findFamily[*dns.A](ctx, r, name, dns.TypeA) }()
	var v6 family[*dns.AAAA]
	var v4 family[*dns.A]
	select {
	case v6 = <-ipv6Results:
		v4 = awaitFamily(ipv4Results, len(v6.records) > 0)
	case v4 = <-ipv4Results:
		v6 = awaitFamily(ipv6Results, len(v4.records) > 0)
	}
	var out []netip.Addr
	for _, record := range v6.records {
		out = appendAddr(out, record.AAAA.To16())
	}
	for _, record := range v4.records {
		out = appendAddr(out, record.A.To4())
	}
	switch {
	case len(v6.records) > 0 && len(v4.records) > 0:
		return out, Origin{Name: v6.origin.Name, Secure: v6.origin.Secure && v4.origin.Secure}, nil
	case len(v6.records) > 0:
		return out, v6.origin, nil
	case len(v4.records) > 0:
		return out, v4.origin, nil
	}
	v4.origin.Secure = v4.origin.Secure && v6.origin.Secure
	return nil, v4.origin, combineErrors(v6.err, v4.err)
}

// family is the result of looking up one address family.
type family[T dns.RR] struct {
	records []T
	origin  Origin
	err     error
}

// findFamily looks up the A or AAAA records of name.
func findFamily[T dns.RR](ctx context.Context, r *Resolver, name string, qtype uint16) family[T] {
	records, origin, err := lookupRecords[T](ctx, r, name, qtype)
	return family[T]{records, origin, err}
}

// awaitFamily returns the result for the second address family. If the first already has addresses (enough),
// it waits at most resolutionDelay.
func awaitFamily[T dns.RR](results <-chan family[T], haveOther bool) family[T] {
	if !haveOther {
		return <-results
	}
	timer := time.NewTimer(resolutionDelay)
	defer timer.Stop()
	select {
	case f := <-results:
		return f
	case <-timer.C:
		return family[T]{err: ErrTemporary}
	}
}

// appendAddr appends ip to list unless it is invalid or already present.
func appendAddr(list []netip.Addr, ip []byte) []netip.Addr {
	addr, ok := netip.AddrFromSlice(ip)
	addr = addr.Unmap()
	if !ok || slices.Contains(list, addr) {
		return list
	}
	return append(list, addr)
}

// lookupRecords returns the records of one type for name, using the main cache.
func lookupRecords[T dns.RR](ctx context.Context, r *Resolver, name string, qtype uint16) ([]T, Origin, error) {
	fqdn, err := toFQDN(name)
	if err != nil {
		return nil, Origin{}, err
	}
	a := r.lookup(ctx, question{fqdn, qtype})
	if a.err != nil {
		return nil, a.origin, fmt.Errorf("%s lookup for %s: %w", dns.TypeToString[qtype], name, a.err)
	}
	out := make([]T, 0, len(a.records))
	for _, record := range a.records {
		if record, ok := record.(T); ok {
			out = append(out, record)
		}
	}
	return out, a.origin, nil
}

// combineErrors picks the error to report when both address lookups fail. A temporary failure takes
// precedence, since that lookup may still succeed later.
func combineErrors(a, b error) error {
	for _, err := range []error{a, b} {
		if !isNegative(err) {
			return err
		}
	}
	if errors.Is(a, ErrNotFound) {
		return a
	}
	return b
}
