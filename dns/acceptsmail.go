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

// AcceptsMail reports whether a domain has a mail exchanger or, without MX records, an address (RFC 5321,
// section 5.1). It is false for a null MX (RFC 7505), and true for the null sender's empty domain and for
// address literals. Any error wraps ErrTemporary.
func (r *Resolver) AcceptsMail(ctx context.Context, domain string) (bool, error) {
	if domain == "" || strings.HasPrefix(domain, "[") {
		return true, nil
	}
	name, err := toFQDN(domain)
	if err != nil {
		return false, nil // not a valid domain name
	}
	mx := r.lookupForClient(ctx, question{name, dns.TypeMX})
	for _, record := range mx.records {
		if mx, ok := record.(*dns.MX); ok && Canonical(mx.Mx) != "" {
			return true, nil
		}
	}
	switch {
	case mx.err == nil, errors.Is(mx.err, ErrNotFound):
		return false, nil
	case !isNegative(mx.err):
		return false, fmt.Errorf("MX lookup for %s: %w", domain, mx.err)
	}
	var lookupErr error
	for _, qtype := range []uint16{dns.TypeA, dns.TypeAAAA} {
		a := r.lookupForClient(ctx, question{name, qtype})
		if len(a.records) > 0 {
			return true, nil
		}
		if a.err != nil && !isNegative(a.err) {
			lookupErr = fmt.Errorf("address lookup for %s: %w", domain, a.err)
		}
	}
	return false, lookupErr
}

// DNSBLs queries DNSBLs about clients and domains (RFC 5782). An unresponsive list is treated as listing nobody
// and is skipped for a while, so that not every client waits for its timeout. Resolver must be set. DNSBLs is
// safe for concurrent use.
type DNSBLs struct {
	Resolver *Resolver
	// Now is the wall clock. If nil, time.Now is used.
	Now func() time.Time
	// Log receives one warning per outage of a list, and warnings about unusable lists. It may be nil.
	Log *slog.Logger

	mu      sync.Mutex
	failing map[string]listFailures
	// warned holds, for each unusable list, the time until which warnings are suppressed.
	warned map[string]time.Time
}

// listFailures counts the consecutive failures of a list.
type listFailures struct {
	count int
	until time.Time
}

const (
	// listTimeout limits the queries to a list. After maxListFailures consecutive failures the list is skipped
	// for listBackoff.
	listTimeout     = 3 * time.Second
	maxListFailures = 3
	listBackoff     = time.Minute
	warnInterval    = time.Hour
)

// Lookup looks up key, an address or a domain, in the DNSBL at zone. If key is listed, it returns the list's
// TXT explanation or else its response address; otherwise it returns "". Responses are ignored if the list
// refuses our queries, has changed owner or lists everything. A filter after the zone, as in
// "zen.example=127.0.0.[2..7]", restricts the responses that count.
func (l *DNSBLs) Lookup(ctx context.Context, zone, key string) (string, error) {
	zone, codeFilter, filtered := strings.Cut(zone, "=")
	var counts listingCodes
	if filtered {
		var err error
		counts, err = parseListingCodes(codeFilter)
		if err != nil {
			return "", fmt.Errorf("DNSBL %s: %w", zone, err)
		}
	}
	zone = strings.Trim(strings.TrimSpace(zone), ".")
	name, err := toFQDN(listName(key) + "." + zone)
	if err != nil {
		return "", fmt.Errorf("cannot query DNSBL %s for %q: the resulting DNS name is invalid", zone, key)
	}
	if l.inBackoff(zone) {
		return "", nil
	}
	timeoutCtx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	a := l.Resolver.lookupForClient(timeoutCtx, question{name, dns.TypeA})
	l.recordResult(zone, a.err)
	code, other := findListingCode(a.records, counts)
	if code == "" {
		if other != "" && !filtered {
			l.warn(zone, "ignoring a DNSBL: either it refuses your queries, or its domain has a new owner; query it through your own resolver, with an access key if required, or remove it", "answer", other)
		}
		return "", nil
	}
	neverListed, _ := toFQDN("invalid." + zone) // never listed (RFC 5782, section 5), unless the list matches everything
	if listsAll, _ := findListingCode(l.Resolver.lookupForClient(timeoutCtx, question{neverListed, dns.TypeA}).records, counts); listsAll != "" {
		l.warn(zone, "ignoring a DNSBL that lists every address; remove it from the configuration", "answer", listsAll)
		return "", nil
	}
	for _, record := range l.Resolver.lookupForClient(timeoutCtx, question{name, dns.TypeTXT}).records {
		if txt, ok := record.(*dns.TXT); ok {
			if text := strings.TrimSpace(unescape(strings.Join(txt.Txt, ""))); text != "" {
				return text, nil
			}
		}
	}
	return code, nil
}

// findListingCode returns the first A record that indicates a listing. If filter is non-nil, it selects the
// addresses that do. Without a filter or a listing, other is an unexpected address from the response, if any.
func findListingCode(records []dns.RR, filter listingCodes) (code, other string) {
	for _, record := range records {
		a, ok := record.(*dns.A)
		if !ok {
			continue
		}
		if ip, ok := netip.AddrFromSlice(a.A.To4()); ok {
			if filter != nil {
				if filter.matches(ip) {
					return ip.String(), ""
				}
				continue
			}
			if listingPrefix.Contains(ip) && !slices.ContainsFunc(refusalCodes, func(p netip.Prefix) bool { return p.Contains(ip) }) {
				return ip.String(), ""
			}
			other = ip.String()
		}
	}
	return "", other
}

// inBackoff reports whether the list is being skipped after repeated failures.
func (l *DNSBLs) inBackoff(zone string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.failing[zone]
	return f.count >= maxListFailures && l.now().Before(f.until)
}

// recordResult updates the list's failure count and logs the start and end of an outage.
func (l *DNSBLs) recordResult(zone string, err error) {
	l.mu.Lock()
	failures := l.failing[zone].count
	if err == nil || isNegative(err) {
		delete(l.failing, zone)
	} else {
		failures++
		if l.failing == nil {
			l.failing = map[string]listFailures{}
		}
		l.failing[zone] = listFailures{count: failures, until: l.now().Add(listBackoff)}
	}
	l.mu.Unlock()
	if l.Log == nil || failures < maxListFailures {
		return
	}
	switch {
	case err == nil || isNegative(err):
		l.Log.Info("DNSBL is responding again", "list", zone)
	case failures == maxListFailures:
		l.Log.Warn("DNSBL is not responding and is ignored until it recovers; check that your resolvers can reach it and are allowed to query it", "list", zone, "error", err)
	}
}

func (l *DNSBLs) now() time.Time {
	if l.Now != nil {
		return l.Now()
	}
	return time.Now()
}

// warn logs a warning about an unusable list, at most once per warnInterval.
func (l *DNSBLs) warn(zone, message, name, value string) {
	l.mu.Lock()
	recentlyWarned := l.now().Before(l.warned[zone])
	if !recentlyWarned {
		if l.warned == nil {
			l.warned = map[string]time.Time{}
		}
		l.warned[zone] = l.now().Add(warnInterval)
	}
	l.mu.Unlock()
	if !recentlyWarned && l.Log != nil {
		l.Log.Warn(message, "list", zone, name, value)
	}
}

// listingPrefix is the range of responses that indicate a listing (RFC 5782, section 2.1).
var listingPrefix = netip.MustParsePrefix("127.0.0.0/8")

// refusalCodes holds the responses in that range with which lists refuse a query.
var refusalCodes = []netip.Prefix{
	netip.MustParsePrefix("127.255.255.0/24"), // Spamhaus and others: public resolver, too many queries, or a mistyped zone
	netip.MustParsePrefix("127.0.0.0/31"),     // URIBL and SURBL: 127.0.0.1; and 127.0.0.0 gives no reason
	netip.MustParsePrefix("127.0.0.255/32"),   // DNSWL
	netip.MustParsePrefix("127.0.1.255/32"),   // Spamhaus DBL: queried for an IP address
}

// listName returns the DNSBL query label for key: an address in reverse order, or a domain unchanged.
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
