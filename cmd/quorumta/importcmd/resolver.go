package importcmd

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"time"

	"quorumta/dns"
	"quorumta/policy"
	"quorumta/security/authresults"
)

// maxFailureTime is how long DNS queries may keep failing before the resolver stops sending them. Otherwise
// every domain in a log would cost a timeout.
const maxFailureTime = 20 * time.Second

// resolver is a route.Resolver that records DNS failures and gives up if they persist.
type resolver struct {
	*dns.Resolver

	mu sync.Mutex
	// failed is set by a query that fails temporarily or times out.
	failed bool
	// failureTime is the time spent on such queries since the last answer.
	failureTime time.Duration
	// canonical caches the results of canonicalName.
	canonical map[string]string
}

// trackQuery runs query and records whether it failed. After maxFailureTime of failures, it returns
// dns.ErrTemporary without running the query.
func (r *resolver) trackQuery(query func() error) error {
	r.mu.Lock()
	abandoned := r.failureTime > maxFailureTime
	r.mu.Unlock()
	start := time.Now()
	err := dns.ErrTemporary
	if !abandoned {
		err = query()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if errors.Is(err, dns.ErrTemporary) || errors.Is(err, context.DeadlineExceeded) {
		r.failed = true
		r.failureTime += time.Since(start)
	} else {
		r.failureTime = 0
	}
	return err
}

// checkAndClearFailed reports whether a query has failed since the last call.
func (r *resolver) checkAndClearFailed() (failed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	failed = r.failed
	r.failed = false
	return failed
}

// LookupMX implements route.Resolver.
func (r *resolver) LookupMX(ctx context.Context, domain string) (all []dns.MX, from dns.Origin, err error) {
	err = r.trackQuery(func() error { all, from, err = r.Resolver.LookupMX(ctx, domain); return err })
	return all, from, err
}

// LookupHost implements route.Resolver.
func (r *resolver) LookupHost(ctx context.Context, name string) (all []netip.Addr, from dns.Origin, err error) {
	err = r.trackQuery(func() error { all, from, err = r.Resolver.LookupHost(ctx, name); return err })
	return all, from, err
}

// LookupConfigured implements route.Resolver.
func (r *resolver) LookupConfigured(ctx context.Context, name string) (host dns.HostResult, err error) {
	err = r.trackQuery(func() error { host, err = r.Resolver.LookupConfigured(ctx, name); return err })
	return host, err
}

// canonicalTimeout limits the lookup of one canonical name.
const canonicalTimeout = 2 * time.Second

// canonicalName returns the end of a host's CNAME chain, under which Exim and Sendmail report it. If the lookup fails,
// it returns host, so that a difference remains.
func (r *resolver) canonicalName(ctx context.Context, host string) string {
	r.mu.Lock()
	name, known := r.canonical[host]
	r.mu.Unlock()
	if known {
		return name
	}
	ctx, cancel := context.WithTimeout(ctx, canonicalTimeout)
	defer cancel()
	name = host
	if _, origin, err := r.Resolver.LookupHost(ctx, host); err == nil {
		name = origin.Name
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.canonical[host] = name
	return name
}

// TakesMail reports whether DNS shows that the domain can receive mail.
func (r *resolver) TakesMail(ctx context.Context, domain string) (accepts bool, err error) {
	err = r.trackQuery(func() error { accepts, err = r.Resolver.AcceptsMail(ctx, domain); return err })
	return accepts, err
}

// blocklists returns a function that queries DNS blocklists and records failures.
func (r *resolver) blocklists() func(ctx context.Context, zone, key string) (string, error) {
	lists := &dns.DNSBLs{Resolver: r.Resolver, Log: slog.New(slog.DiscardHandler)}
	return func(ctx context.Context, zone, key string) (string, error) {
		// A list that does not respond lists nobody, so query its zone to notice the failure.
		name, _, _ := strings.Cut(zone, "=")
		if _, err := r.TakesMail(ctx, name); err != nil {
			return "", err
		}
		return lists.Lookup(ctx, zone, key)
	}
}

// checkSPF returns the SPF result for the client and sender, and records a DNS failure.
func (r *resolver) checkSPF(ctx context.Context, f *policy.Input) (result string, err error) {
	err = r.trackQuery(func() error {
		result = authresults.New(authresults.Options{Resolver: r.Resolver}).CheckSPF(ctx, f.ClientIP, f.Helo, f.Sender).Result
		if result == authresults.TempError {
			return dns.ErrTemporary
		}
		return nil
	})
	return result, err
}

// mxSuffix marks the host that stubResolver returns as the mail exchanger of a domain.
const mxSuffix = ".mx.invalid"

// stubResolver is a route.Resolver under which every name exists. It lets routes be compared as they are
// configured, without DNS.
type stubResolver struct{}

// LookupMX implements route.Resolver.
func (stubResolver) LookupMX(_ context.Context, domain string) ([]dns.MX, dns.Origin, error) {
	return []dns.MX{{Host: domain + mxSuffix}}, dns.Origin{Name: domain}, nil
}

// LookupHost implements route.Resolver. Nothing connects to the addresses (RFC 5737, RFC 3849).
func (stubResolver) LookupHost(_ context.Context, name string) ([]netip.Addr, dns.Origin, error) {
	return []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1")}, dns.Origin{Name: name}, nil
}

// LookupConfigured implements route.Resolver.
func (n stubResolver) LookupConfigured(ctx context.Context, name string) (dns.HostResult, error) {
	addrs, _, err := n.LookupHost(ctx, name)
	return dns.HostResult{Name: name, Addrs: addrs}, err
}

// LookupSRV implements route.Resolver.
func (stubResolver) LookupSRV(_ context.Context, service string) ([]dns.SRV, dns.Origin, error) {
	return nil, dns.Origin{Name: service}, nil
}
