package tlspolicy

import (
	"context"
	"errors"
	"fmt"
	"time"

	"quorumta/security/mtasts"
	"quorumta/security/tlsrpt"
)

// Checker looks up the DANE and MTA-STS policies of destinations. It is safe for concurrent use, and its
// fields must be too.
type Checker struct {
	// Resolver looks up TLSA records.
	Resolver DANEResolver
	// STS provides MTA-STS policies.
	STS *mtasts.Source
	// RecordSession, if non-nil, records a session for TLS reports.
	RecordSession func(tlsrpt.Session)
	// Now is the clock; nil means time.Now.
	Now func() time.Time
}

func (c *Checker) now() time.Time {
	if c == nil || c.Now == nil {
		return time.Now()
	}
	return c.Now()
}

// Policy resolves d into a Policy. Fetching an MTA-STS policy can take up to a minute. A nil Checker ignores
// DANE and MTA-STS.
func (c *Checker) Policy(ctx context.Context, d Requirements) *Policy {
	if d.Sender == TLSOptional {
		// RFC 8689, section 4.2.2: ignore the domain's policies.
		d.DANE = DANEOff
		d.STS = false
	}
	p := &Policy{Requirements: d, checker: c}
	if c == nil {
		p.DANE = DANEOff
		return p
	}
	if d.STS && d.Domain != "" && c.STS != nil {
		result := c.STS.Policy(ctx, d.Domain)
		p.stsErr = result.Err
		p.fetchedAt = result.Fetched
		if result.Policy != nil && result.Policy.Mode != mtasts.None {
			p.sts = result.Policy
		}
	}
	return p
}

// CountDNSSECFailure records, for TLS reports, that mail for domain is deferred because its MX or address
// records fail DNSSEC validation. An empty domain is ignored.
func (c *Checker) CountDNSSECFailure(domain string) {
	if c == nil || c.RecordSession == nil || domain == "" {
		return
	}
	c.RecordSession(tlsrpt.Session{
		Domain: domain, Policy: tlsrpt.Policy{Type: tlsrpt.TLSA, Domain: domain},
		Failed: &tlsrpt.Failure{Result: tlsrpt.DNSSECInvalid, Reason: "MX or address records"},
	})
}

// Rejection is the reason why mail must not be sent to a host.
type Rejection struct {
	Text string
	// Permanent is set if the sender's REQUIRETLS cannot be met, which is a permanent failure (RFC 8689, section
	// 4.2.1). Enhanced is the enhanced status code.
	Permanent bool
	Enhanced  string
}

// RuleFor returns the TLS requirements for connections to host, or a Rejection if no mail may be sent to it.
func (p *Policy) RuleFor(ctx context.Context, host string, port uint16) (*Rule, *Rejection) {
	r := &Rule{policy: p, host: host, level: levels[p.Mode]}
	if err := p.applyDANE(ctx, r, port); err != nil {
		r.countRejection(tlsrpt.Policy{Type: tlsrpt.TLSA, Domain: host}, daneResult(err), err.Error())
		return nil, p.rejection(err.Error())
	}
	if p.DANE == DANERequire && r.dane.Kind != DANEAuthenticate {
		text := "DANE is required, but " + host + " has no usable TLSA records"
		if !p.Secure {
			text = "DANE is required, but the MX records of " + p.Domain + " are not secured by DNSSEC"
		}
		r.countRejection(tlsrpt.Policy{Type: tlsrpt.TLSA, Domain: host}, tlsrpt.DANERequired, text)
		return nil, p.rejection(text)
	}
	if r.dane.Kind != DANEAuthenticate && p.enforced() {
		if !p.sts.Allows(host) {
			text := "the MTA-STS policy of " + p.Domain + " does not allow the host " + host
			r.countRejection(p.stsPolicy(), tlsrpt.ValidationFailure, "host not in the policy")
			return nil, p.rejection(text)
		}
		r.level = max(r.level, verified)
	}
	if p.Sender == RequireTLS {
		if !p.Secure && !(p.sts != nil && p.sts.Allows(host)) {
			return nil, p.rejection("the sender requires REQUIRETLS, but neither DNSSEC nor MTA-STS validates the host name " + host)
		}
		r.level = max(r.level, verified)
	}
	return r, nil
}

// applyDANE looks up the host's TLSA records, if DANE applies, and raises the rule's level accordingly.
func (p *Policy) applyDANE(ctx context.Context, r *Rule, port uint16) error {
	if (p.DANE != DANEOn && p.DANE != DANERequire) || !p.Secure {
		return nil
	}
	if p.unsigned {
		r.dane.Reason = "the address of " + r.host + " comes from /etc/hosts and is not secured by DNSSEC"
		return nil
	}
	hop := daneHop{Host: r.host, Port: port}
	for _, name := range []string{p.Domain, p.Alias} {
		if name != "" {
			hop.Names = append(hop.Names, name)
		}
	}
	var err error
	r.dane, err = findDANEPolicy(ctx, p.checker.Resolver, hop)
	if err != nil {
		return err
	}
	switch r.dane.Kind {
	case DANEAuthenticate:
		r.level = authenticated
	case DANEEncrypt:
		r.level = max(r.level, encrypted)
	}
	return nil
}

// daneResult returns the TLSRPT result type for a DANE error.
func daneResult(err error) tlsrpt.Result {
	if e, ok := errors.AsType[*daneError](err); ok {
		return tlsrpt.Result(e.Result)
	}
	return tlsrpt.ValidationFailure
}

// rejection returns a Rejection with the given text. It is permanent only if the sender specified REQUIRETLS.
func (p *Policy) rejection(text string) *Rejection {
	if p.Sender == RequireTLS {
		return &Rejection{Text: text, Permanent: true, Enhanced: "5.7.10"}
	}
	return &Rejection{Text: text, Enhanced: "4.7.5"}
}

// stsPolicy returns the MTA-STS policy in the form used in TLS reports.
func (p *Policy) stsPolicy() tlsrpt.Policy {
	out := tlsrpt.Policy{Type: tlsrpt.STS, Domain: p.Domain}
	if p.sts != nil {
		out.Strings = p.sts.Lines
		out.MX = p.sts.MX
	}
	return out
}

// tlsaPolicy returns the DANE policy in the form used in TLS reports (RFC 8460, section 4.4).
func (r *Rule) tlsaPolicy() tlsrpt.Policy {
	out := tlsrpt.Policy{Type: tlsrpt.TLSA, Domain: r.dane.Base}
	for _, record := range r.dane.Records {
		out.Strings = append(out.Strings, fmt.Sprintf("%d %d %d %x", record.Usage, record.Selector, record.Matching, record.Data))
	}
	return out
}
