package tlspolicy

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"quorumta/dns"
)

// DANEResolver is the part of dns.Resolver that findDANEPolicy uses. It is called concurrently and returns the errors of
// package dns.
type DANEResolver interface {
	LookupHost(ctx context.Context, name string) ([]netip.Addr, dns.Origin, error)
	LookupCNAME(ctx context.Context, name string) (dns.Origin, error)
	LookupTLSA(ctx context.Context, host string, port uint16) ([]dns.TLSA, dns.Origin, error)
}

// daneHop is the next-hop host. Its name must come from a secure MX record or the configuration, or be the domain
// itself if that has no MX records. A name from an insecure MX record must not be used, because a forger would
// also control its TLSA records (RFC 7672, section 2.2.1).
type daneHop struct {
	Host string
	Port uint16
	// Names holds the next-hop domain and, if that is a CNAME, the owner name of its MX records. The host's
	// certificate may be issued for these names (RFC 7672, section 3.2.2).
	Names []string
}

// findDANEPolicy returns the DANE policy for a host (RFC 7672, section 2.2). An *Error means that no mail may be sent
// there now. Addresses are looked up first, because some name servers of unsigned zones fail TLSA queries and
// an insecure name has no secure TLSA records.
func findDANEPolicy(ctx context.Context, r DANEResolver, hop daneHop) (DANEPolicy, error) {
	if _, err := netip.ParseAddr(hop.Host); err == nil {
		return noDANEPolicy("an IP address cannot have TLSA records"), nil
	}
	_, origin, err := r.LookupHost(ctx, hop.Host)
	if err != nil {
		return DANEPolicy{}, lookupError("address lookup for "+hop.Host+" failed", err)
	}
	bases, err := baseDomains(ctx, r, hop.Host, origin)
	if err != nil {
		return DANEPolicy{}, err
	}
	if len(bases) == 0 {
		return noDANEPolicy("the addresses of " + hop.Host + " are not secured by DNSSEC"), nil
	}
	for _, base := range bases {
		records, origin, err := r.LookupTLSA(ctx, base, hop.Port)
		switch {
		case errors.Is(err, dns.ErrNotFound), errors.Is(err, dns.ErrNoData):
			continue
		case err != nil:
			return DANEPolicy{}, lookupError(fmt.Sprintf("TLSA lookup for %s, port %d, failed", base, hop.Port), err)
		case origin.Secure:
			return NewDANEPolicy(base, hop.Port, records, hop.Names...), nil
		}
	}
	return noDANEPolicy(fmt.Sprintf("%s, port %d, has no secure TLSA records", hop.Host, hop.Port)), nil
}

// baseDomains returns the candidate TLSA base domains in order (RFC 7672, section 2.2.2): the end of the CNAME
// chain if the whole chain is secure, then host itself if at least its own record is secure.
func baseDomains(ctx context.Context, r DANEResolver, host string, origin dns.Origin) ([]string, error) {
	own := dns.Canonical(host)
	switch {
	case origin.Name == own && origin.Secure:
		return []string{own}, nil
	case origin.Name == own:
		return nil, nil
	case origin.Secure:
		return []string{origin.Name, own}, nil
	}
	alias, err := r.LookupCNAME(ctx, host)
	switch {
	case err != nil && !errors.Is(err, dns.ErrNotFound) && !errors.Is(err, dns.ErrNoData):
		return nil, lookupError("CNAME lookup for "+host+" failed", err)
	case err == nil && alias.Secure:
		return []string{own}, nil
	}
	return nil, nil
}

// noDANEPolicy returns a DANEPolicy of kind DANENone with the given reason.
func noDANEPolicy(reason string) DANEPolicy { return DANEPolicy{Kind: DANENone, Reason: reason} }

// lookupError wraps a DNS failure in an *Error.
func lookupError(text string, err error) *daneError {
	return &daneError{Result: resultDNSSECInvalid, Text: text, Err: err}
}
