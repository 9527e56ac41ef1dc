package dns

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"
)

// ClientResolver looks up names that SMTP clients supply, for example for SPF and DKIM. ClientResolver choose these names
// and therefore the name servers. The queries use a separate cache and concurrency limit, shared with
// LookupAddr, so that unresponsive servers cannot delay outbound mail.
//
// Errors wrap ErrNotFound, ErrNoData or ErrTemporary. Names may contain any character that the wire format
// allows, because SPF macros expand local-parts into names.
type ClientResolver struct{ r *Resolver }

// ForClients returns the lookup methods for names supplied by SMTP clients.
func (r *Resolver) ForClients() ClientResolver { return ClientResolver{r} }

// LookupTXT returns the name's TXT records, with the strings of each record concatenated.
func (c ClientResolver) LookupTXT(ctx context.Context, name string) ([]string, error) {
	records, err := queryRecords[*dns.TXT](ctx, c.r, name, dns.TypeTXT)
	var texts []string
	for _, txt := range records {
		texts = append(texts, unescape(strings.Join(txt.Txt, "")))
	}
	return texts, err
}

// LookupMX returns the hosts of the name's MX records by ascending preference. A null MX appears as "".
func (c ClientResolver) LookupMX(ctx context.Context, name string) ([]string, error) {
	records, err := queryRecords[*dns.MX](ctx, c.r, name, dns.TypeMX)
	slices.SortStableFunc(records, func(a, b *dns.MX) int { return int(a.Preference) - int(b.Preference) })
	var hosts []string
	for _, mx := range records {
		hosts = append(hosts, unescapeName(mx.Mx))
	}
	return hosts, err
}

// LookupAddrs returns the name's IPv6 addresses if ipv6 is set, and its IPv4 addresses otherwise.
func (c ClientResolver) LookupAddrs(ctx context.Context, name string, ipv6 bool) ([]netip.Addr, error) {
	var addrs []netip.Addr
	if ipv6 {
		records, err := queryRecords[*dns.AAAA](ctx, c.r, name, dns.TypeAAAA)
		for _, a := range records {
			addrs = appendAddr(addrs, a.AAAA.To16())
		}
		return addrs, err
	}
	records, err := queryRecords[*dns.A](ctx, c.r, name, dns.TypeA)
	for _, a := range records {
		addrs = appendAddr(addrs, a.A.To4())
	}
	return addrs, err
}

// LookupPTR returns the PTR names of addr, without forward confirmation.
func (c ClientResolver) LookupPTR(ctx context.Context, addr netip.Addr) ([]string, error) {
	reverse, err := dns.ReverseAddr(addr.Unmap().WithZone("").String())
	if err != nil {
		return nil, fmt.Errorf("PTR lookup for %s: %w", addr, ErrNotFound)
	}
	records, err := queryRecords[*dns.PTR](ctx, c.r, reverse, dns.TypePTR)
	var names []string
	for _, ptr := range records {
		names = append(names, unescapeName(ptr.Ptr))
	}
	return names, err
}

// queryRecords returns the records of one type for a client-supplied name, using the client cache.
func queryRecords[T dns.RR](ctx context.Context, r *Resolver, name string, qtype uint16) ([]T, error) {
	fqdn, ok := escapeName(name)
	if !ok {
		return nil, fmt.Errorf("%w: %q is not a valid domain name", ErrNotFound, name)
	}
	a := r.lookupForClient(ctx, question{fqdn, qtype})
	if a.err != nil {
		return nil, fmt.Errorf("%s lookup for %s: %w", dns.TypeToString[qtype], name, a.err)
	}
	out := make([]T, 0, len(a.records))
	for _, record := range a.records {
		if record, ok := record.(T); ok {
			out = append(out, record)
		}
	}
	return out, nil
}

// escapeName returns name in lowercase with a trailing dot, escaped as the DNS library escapes the names that
// it parses. It returns false if the name or a label is too long, or a label is empty.
func escapeName(name string) (string, bool) {
	name = strings.TrimSuffix(name, ".")
	if len(name) > 253 {
		return "", false
	}
	var b strings.Builder
	for label := range strings.SplitSeq(name, ".") {
		if label == "" || len(label) > 63 {
			return "", false
		}
		for i := range len(label) {
			switch c := label[i]; {
			case strings.IndexByte(`\"'();@ `, c) >= 0:
				b.WriteByte('\\')
				b.WriteByte(c)
			case c < ' ' || c >= 0x7f:
				fmt.Fprintf(&b, "\\%03d", c)
			case c >= 'A' && c <= 'Z':
				b.WriteByte(c + 'a' - 'A')
			default:
				b.WriteByte(c)
			}
		}
		b.WriteByte('.')
	}
	return b.String(), true
}

// unescapeName returns a name from a response in canonical form, without the DNS library's escapes.
func unescapeName(name string) string { return unescape(Canonical(name)) }
