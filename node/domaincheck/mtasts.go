package domaincheck

import (
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"quorumta/dns"
	"quorumta/security/mtasts"
)

// fetchTimeout limits the download of the MTA-STS policy.
const fetchTimeout = 15 * time.Second

// checkSTS checks the MTA-STS record and policy against the MX hosts and our certificates (RFC 8461). It returns
// false if the domain is known not to use MTA-STS.
func (c *checker) checkSTS(ctx context.Context, hosts []mxHost) bool {
	name := "_mta-sts." + c.domain
	records, origin, ok := c.lookUpTXT(ctx, checkSTS, name, func(text string) bool { return strings.HasPrefix(strings.ToLower(text), "v=sts") })
	if !ok {
		return true
	}
	if len(records) == 0 {
		c.add(passedFinding(checkSTS, "%s has no MTA-STS record, which is optional.", c.domain))
		return false
	}
	validRecord := dns.NewRecord(origin.Name, "TXT", "v=STSv1; id="+time.Now().UTC().Format("20060102150405"))
	policy := c.fetchPolicy(ctx, validRecord, records)
	policyMatches := policy != nil && c.checkSTSPolicy(policy, hosts, records, validRecord)
	if _, err := mtasts.ParseRecord(recordValues(records)); err != nil {
		f := errorFinding(checkSTS, "Senders ignore the record at %s: %v.", name, err)
		hasUncheckedHost := slices.ContainsFunc(hosts, func(x mxHost) bool { return len(x.endpoints) == 0 || !c.areAllOurs(x.addrs) })
		if policyMatches && (policy.Mode != mtasts.Enforce || !hasUncheckedHost) {
			f = f.withReplacement(records, validRecord).withCNAMENote(name, origin)
		} else {
			f = f.withAdvice("A valid record puts the policy into effect, so first make sure that every MX host satisfies it, or use the mode testing.")
		}
		c.add(f)
	}
	return true
}

// fetchPolicy downloads the policy as if the record were valid, or else adds a finding and returns nil.
func (c *checker) fetchPolicy(ctx context.Context, valid dns.Record, records []dns.Record) *mtasts.Policy {
	host := "mta-sts." + c.domain
	if _, _, err := c.resolver.LookupHost(ctx, host); err != nil && !isLookupFailure(err) {
		c.add(errorFinding(checkSTS, "The MTA-STS policy host %s has no address.", host).withAdvice("Publish its address, or remove the record:").
			withReplacement(records))
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	found := mtasts.New(mtasts.Options{
		TXT: func(context.Context, string) ([]string, error) { return []string{valid.Value}, nil },
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			return c.host.dial(c.resolver, ctx, network, address)
		},
		Roots: c.host.roots, Log: slog.New(slog.DiscardHandler),
	}).Policy(ctx, c.domain)
	_, unreachable := errors.AsType[*url.Error](found.Err)
	if found.Policy != nil {
		return found.Policy
	}
	if (unreachable && !errors.Is(found.Err, mtasts.ErrWebPKI)) || ctx.Err() != nil { // our own firewall may be the cause
		c.add(temporaryFinding(checkSTS, "The policy was not checked: %v.", found.Err))
	} else {
		c.add(errorFinding(checkSTS, "Senders cannot use the policy: %v.", found.Err).withAdvice("Serve it at https://" + host + "/.well-known/mta-sts.txt."))
	}
	return nil
}

// checkSTSPolicy reports whether the policy lists every MX host, and our certificates are valid for them.
func (c *checker) checkSTSPolicy(policy *mtasts.Policy, hosts []mxHost, records []dns.Record, renewed dns.Record) bool {
	if policy.Mode == mtasts.None {
		c.add(passedFinding(checkSTS, "The policy of %s has the mode none.", c.domain))
		return true
	}
	var unlisted []string
	lines := slices.Clone(policy.Lines)
	valid := true
	for _, x := range hosts {
		if !policy.Allows(x.name) && x.err == nil && !slices.Contains(unlisted, x.name) {
			unlisted = append(unlisted, x.name)
			lines = append(lines, "mx: "+x.name)
		}
		for _, e := range x.endpoints {
			if err := c.verifyChains(e.chains, x.name); err != nil {
				valid = false
				c.add(errorFinding(checkSTS, "The policy (mode %s) requires a valid certificate for %s, which listener %s lacks: %v.",
					policy.Mode, x.name, e.Name, err).
					errorIf(policy.Mode == mtasts.Enforce).forNodes(e.node).withAdvice("Install a certificate from a public CA for this name."))
			}
		}
	}
	if len(unlisted) > 0 {
		f := errorFinding(checkSTS, "The policy (mode %s) does not list the MX host %s.", policy.Mode, strings.Join(unlisted, ", ")).
			errorIf(policy.Mode == mtasts.Enforce)
		f.Policy = strings.Join(lines, "\n") + "\n"
		f = f.withAdvice("Serve this policy at https://mta-sts." + c.domain + "/.well-known/mta-sts.txt.")
		if _, err := mtasts.ParseRecord(recordValues(records)); err == nil { // otherwise the policy is not in effect yet
			f = f.withAdvice("Then change the record:").withReplacement(records, renewed)
		}
		c.add(f)
	} else if len(hosts) > 0 {
		c.add(passedFinding(checkSTS, "The policy (mode %s) lists the MX hosts.", policy.Mode))
	}
	return valid && len(unlisted) == 0 && len(hosts) > 0
}

// verifyChains verifies a listener's certificates as a sender does (RFC 8461, section 4.2).
func (c *checker) verifyChains(chains [][]*x509.Certificate, name string) error {
	if len(chains) == 0 {
		return errors.New("it does not offer STARTTLS")
	}
	for _, chain := range chains {
		o := x509.VerifyOptions{DNSName: name, Roots: c.host.roots, Intermediates: x509.NewCertPool()}
		for _, issuer := range chain[1:] {
			o.Intermediates.AddCert(issuer)
		}
		if _, err := chain[0].Verify(o); err != nil {
			return err
		}
	}
	return nil
}
