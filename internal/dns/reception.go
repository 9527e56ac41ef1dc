package dns

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"
)

// TakesMail reports whether the DNS has a place for the mail of a domain: a mail exchanger, or
// an address where it has none (RFC 5321, section 5.1). A null MX says that it has not (RFC
// 7505). The null sender's domain "" and an address in brackets always do. The error is
// ErrTemporary, where nobody can tell.
func (r *Resolver) TakesMail(ctx context.Context, domain string) (bool, error) {
	if domain == "" || strings.HasPrefix(domain, "[") {
		return true, nil
	}
	name, err := absolute(domain)
	if err != nil {
		return false, nil // no name at all
	}
	mx := r.about(ctx, question{name, dns.TypeMX})
	for _, record := range mx.records {
		if mx, ok := record.(*dns.MX); ok && Canonical(mx.Mx) != "" {
			return true, nil
		}
	}
	switch {
	case mx.err == nil, errors.Is(mx.err, ErrNotFound):
		return false, nil
	case !final(mx.err):
		return false, fmt.Errorf("MX lookup for %s: %w", domain, mx.err)
	}
	var unknown error
	for _, qtype := range []uint16{dns.TypeA, dns.TypeAAAA} {
		a := r.about(ctx, question{name, qtype})
		if len(a.records) > 0 {
			return true, nil
		}
		if a.err != nil && !final(a.err) {
			unknown = fmt.Errorf("address lookup for %s: %w", domain, a.err)
		}
	}
	return false, unknown
}

// Lists are asked about clients and domains (RFC 5782). One that is silent lists nobody, and is
// left alone for a while: it must not cost each client its time-out. Safe for concurrent use;
// Resolver is to be set.
type Lists struct {
	Resolver *Resolver
	// Now is the wall clock; nil: time.Now.
	Now func() time.Time
	// Log is told of lists that are silent, once until they answer again; nil: nobody is.
	Log *slog.Logger

	mu      sync.Mutex
	failing map[string]failing
	// warned is until when nobody is told again of a list that answers and lists nobody.
	warned map[string]time.Time
}

// failing is a list that has not answered.
type failing struct {
	times int
	until time.Time
}

const (
	// listTime is how long a list may take to answer, and mostSilence how many failures in a
	// row have it left alone for listRest.
	listTime    = 3 * time.Second
	mostSilence = 3
	listRest    = time.Minute
	warnAgain   = time.Hour
)

// Listed is why a list has an address or a domain, in its own words or as the address that it
// answers with; "" where it has not. Neither has a list that refuses to serve who asks, one whose
// name was sold, and one that has everybody. With answers behind the zone, as in
// "zen.example=127.0.0.[2..7]", no other counts.
func (l *Lists) Listed(ctx context.Context, zone, key string) (string, error) {
	zone, only, filtered := strings.Cut(zone, "=")
	var counts listingCodes
	if filtered {
		var err error
		if counts, err = parseListingCodes(only); err != nil {
			return "", fmt.Errorf("DNSBL %s: %w", zone, err)
		}
	}
	zone = strings.Trim(strings.TrimSpace(zone), ".")
	name, err := absolute(listName(key) + "." + zone)
	if err != nil {
		return "", fmt.Errorf("DNSBL %s: %q does not form a valid query name", zone, key)
	}
	if l.rests(zone) {
		return "", nil
	}
	bounded, cancel := context.WithTimeout(ctx, listTime)
	defer cancel()
	a := l.Resolver.about(bounded, question{name, dns.TypeA})
	l.note(zone, a.err)
	code, other := codeOf(a.records, counts)
	if code == "" {
		if other != "" && !filtered {
			l.warn(zone, "ignoring a DNSBL that refuses your queries or whose domain has changed owner; query it through your own resolver, with an access key if required, or remove it", "answer", other)
		}
		return "", nil
	}
	nobody, _ := absolute("invalid." + zone) // which no list has (RFC 5782, section 5), unless it says the same to all
	if everybody, _ := codeOf(l.Resolver.about(bounded, question{nobody, dns.TypeA}).records, counts); everybody != "" {
		l.warn(zone, "ignoring a DNSBL that lists every address; remove it from the configuration", "answer", everybody)
		return "", nil
	}
	for _, record := range l.Resolver.about(bounded, question{name, dns.TypeTXT}).records {
		if txt, ok := record.(*dns.TXT); ok {
			if text := strings.TrimSpace(unescape(strings.Join(txt.Txt, ""))); text != "" {
				return text, nil
			}
		}
	}
	return code, nil
}

// codeOf is the first address of an answer by which something is listed, or else another one.
// only says which count; nil: all by which lists list.
func codeOf(records []dns.RR, only listingCodes) (code, other string) {
	for _, record := range records {
		a, ok := record.(*dns.A)
		if !ok {
			continue
		}
		if ip, ok := netip.AddrFromSlice(a.A.To4()); ok {
			if only != nil {
				if only.has(ip) {
					return ip.String(), ""
				}
				continue
			}
			if listing.Contains(ip) && !slices.ContainsFunc(refusing, func(p netip.Prefix) bool { return p.Contains(ip) }) {
				return ip.String(), ""
			}
			other = ip.String()
		}
	}
	return "", other
}

// rests reports whether a list is left alone.
func (l *Lists) rests(zone string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.failing[zone]
	return f.times >= mostSilence && l.now().Before(f.until)
}

// note remembers whether a list has answered.
func (l *Lists) note(zone string, err error) {
	l.mu.Lock()
	times := l.failing[zone].times
	if err == nil || final(err) {
		delete(l.failing, zone)
	} else {
		times++
		if l.failing == nil {
			l.failing = map[string]failing{}
		}
		l.failing[zone] = failing{times: times, until: l.now().Add(listRest)}
	}
	l.mu.Unlock()
	switch {
	case l.Log == nil || times < mostSilence:
	case err == nil || final(err):
		l.Log.Info("DNSBL is responding again", "list", zone)
	case times == mostSilence:
		l.Log.Warn("DNSBL is not responding and is ignored until it recovers; check that your resolvers can reach it and are allowed to query it", "list", zone, "error", err)
	}
}

func (l *Lists) now() time.Time {
	if l.Now != nil {
		return l.Now()
	}
	return time.Now()
}

// warn tells once in a while what is wrong with a list that answers.
func (l *Lists) warn(zone, what, name, value string) {
	l.mu.Lock()
	again := l.now().Before(l.warned[zone])
	if !again {
		if l.warned == nil {
			l.warned = map[string]time.Time{}
		}
		l.warned[zone] = l.now().Add(warnAgain)
	}
	l.mu.Unlock()
	if !again && l.Log != nil {
		l.Log.Warn(what, "list", zone, name, value)
	}
}

// listing are the answers of lists that list something (RFC 5782, section 2.1).
var listing = netip.MustParsePrefix("127.0.0.0/8")

// refusing are those among them that say that the list does not answer who asks.
var refusing = []netip.Prefix{
	netip.MustParsePrefix("127.255.255.0/24"), // Spamhaus and others: open resolver, too many questions, a mistake in the name
	netip.MustParsePrefix("127.0.0.0/31"),     // URIBL and SURBL: 127.0.0.1; and 127.0.0.0 gives no reason
	netip.MustParsePrefix("127.0.0.255/32"),   // DNSWL
	netip.MustParsePrefix("127.0.1.255/32"),   // Spamhaus's list of domains: asked for an address
}

// listName is how lists name an address, backwards, or a domain.
func listName(key string) string {
	addr, err := netip.ParseAddr(key)
	if err != nil {
		return strings.Trim(key, ".")
	}
	reverse, err := dns.ReverseAddr(addr.Unmap().WithZone("").String())
	if err != nil {
		return key
	}
	reverse = strings.TrimSuffix(reverse, ".in-addr.arpa.")
	return strings.TrimSuffix(reverse, ".ip6.arpa.")
}
