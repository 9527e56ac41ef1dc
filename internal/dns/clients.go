package dns

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"
)

// Clients asks about those who send to us, and about what they claim. They choose the names,
// and so the servers that are asked: these questions have places of their own, as LookupAddr
// has, and silent servers are not in the way of mail that leaves.
//
// Errors are ErrNotFound, ErrNoData and ErrTemporary. Names may have any character that fits on
// the wire, as those that SPF makes of local-parts do.
type Clients struct{ r *Resolver }

// Clients asks by this resolver.
func (r *Resolver) Clients() Clients { return Clients{r} }

// Texts are the name's TXT records, the strings of each joined.
func (c Clients) Texts(ctx context.Context, name string) ([]string, error) {
	records, err := queryRecords[*dns.TXT](ctx, c.r, name, dns.TypeTXT)
	var texts []string
	for _, txt := range records {
		texts = append(texts, unescape(strings.Join(txt.Txt, "")))
	}
	return texts, err
}

// Exchangers are the hosts of the name's MX records by ascending preference, "" for a null MX.
func (c Clients) Exchangers(ctx context.Context, name string) ([]string, error) {
	records, err := queryRecords[*dns.MX](ctx, c.r, name, dns.TypeMX)
	slices.SortStableFunc(records, func(a, b *dns.MX) int { return int(a.Preference) - int(b.Preference) })
	var hosts []string
	for _, mx := range records {
		hosts = append(hosts, plain(mx.Mx))
	}
	return hosts, err
}

// Addresses are the name's IPv6 addresses, or its IPv4 addresses.
func (c Clients) Addresses(ctx context.Context, name string, six bool) ([]netip.Addr, error) {
	var addrs []netip.Addr
	if six {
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

// Names are what an address says that it is called; nobody has looked whether that is true.
func (c Clients) Names(ctx context.Context, addr netip.Addr) ([]string, error) {
	reverse, err := dns.ReverseAddr(addr.Unmap().WithZone("").String())
	if err != nil {
		return nil, fmt.Errorf("PTR lookup for %s: %w", addr, ErrNotFound)
	}
	records, err := queryRecords[*dns.PTR](ctx, c.r, reverse, dns.TypePTR)
	var names []string
	for _, ptr := range records {
		names = append(names, plain(ptr.Ptr))
	}
	return names, err
}

// queryRecords is find among the questions about clients.
func queryRecords[T dns.RR](ctx context.Context, r *Resolver, name string, qtype uint16) ([]T, error) {
	fqdn, ok := onWire(name)
	if !ok {
		return nil, fmt.Errorf("%q is not a valid domain name: %w", name, ErrNotFound)
	}
	a := r.about(ctx, question{fqdn, qtype})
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

// onWire is a name in lower case with a final dot, spelled as the library spells those that it
// reads; false where no name can be so long, or has an empty label.
func onWire(name string) (string, bool) {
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

// plain is a name that was read, without the library's spelling and the final dot.
func plain(name string) string { return unescape(Canonical(name)) }
