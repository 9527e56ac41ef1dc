package authresults

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"quorumta/mail/header"
	"quorumta/security/dmarc"
)

// maxFromDomains limits the number of From domains that are checked.
const maxFromDomains = 5

// fromDomains returns the distinct domains in the From fields, in ASCII. wrong describes a malformed From
// header. The domains are returned even then, so that a forger cannot evade DMARC by adding a second field or
// address. hidden is set if some domains may have been missed.
func fromDomains(h header.Header) (domains []string, problem string, hidden bool) {
	fields := h.All("From")
	switch {
	case len(fields) == 0:
		return nil, "no From header", false
	case len(fields) > 1:
		problem = "multiple From headers"
	}
	for _, f := range fields {
		found := false
		for domain := range header.AuthorDomains(f.Value()) {
			found = true
			if domain == "" {
				problem = "invalid domain in the From header"
				hidden = true
				continue
			}
			if slices.Contains(domains, domain) {
				continue
			}
			if len(domains) == maxFromDomains {
				return domains, fmt.Sprintf("From has more than %d domains", maxFromDomains), true
			}
			domains = append(domains, domain)
		}
		if !found {
			problem = "the From header has no address"
		}
	}
	// A display name with "@" and a comma looks like an address: Ann @ Home, Inc. <ann@home.example>
	hasDot := func(domain string) bool { return strings.Contains(domain, ".") }
	if slices.ContainsFunc(domains, hasDot) {
		domains = slices.DeleteFunc(domains, func(domain string) bool { return !hasDot(domain) })
	}
	return domains, problem, hidden
}

// checkDMARC evaluates DMARC for each From domain. It returns the worst result and, among equal results, the
// strictest policy (RFC 9989, section 11.5).
func (m *message) checkDMARC(ctx context.Context, r *Results) DMARC {
	domains, problem, hidden := fromDomains(m.header)
	problemResult := PermError
	if hidden {
		problemResult = Fail
	}
	if len(domains) == 0 {
		return DMARC{Result: problemResult, Reason: problem}
	}
	findings := make([]dmarc.Finding, len(domains))
	authenticated := r.identities()
	var wg sync.WaitGroup
	for i, domain := range domains {
		wg.Go(func() {
			timeoutCtx, cancel := context.WithTimeout(ctx, m.timeout)
			defer cancel()
			findings[i] = dmarc.Check(timeoutCtx, m.resolver, domain, authenticated)
		})
	}
	wg.Wait()
	var worst dmarc.Finding
	worstDomain := ""
	for i, domain := range domains {
		found := findings[i]
		if worstDomain == "" || found.Result > worst.Result || (found.Result == worst.Result && strictness(found.Policy) > strictness(worst.Policy)) {
			worst = found
			worstDomain = domain
		}
	}
	d := DMARC{Result: dmarcResultNames[worst.Result], Policy: string(worst.Policy), Domain: worstDomain, Reason: worst.Reason}
	if problem != "" && worst.Result != dmarc.Fail {
		d.Result = problemResult
		d.Reason = problem
	}
	return d
}

// dmarcResultNames maps DMARC results to their names in RFC 8601.
var dmarcResultNames = map[dmarc.Result]string{dmarc.Pass: Pass, dmarc.None: None, dmarc.Unknown: TempError, dmarc.Fail: Fail}

// strictness ranks a DMARC policy. Stricter policies rank higher.
func strictness(p dmarc.Policy) int {
	return slices.Index([]dmarc.Policy{dmarc.PolicyNone, dmarc.Quarantine, dmarc.Reject}, p)
}

// identities returns the domains that SPF or DKIM authenticated, and those whose check failed temporarily.
func (r *Results) identities() []dmarc.Identity {
	var all []dmarc.Identity
	if r.SPF.Result == Pass || r.SPF.Result == TempError {
		all = append(all, dmarc.Identity{Domain: strings.ToLower(r.SPF.Domain), SPF: true, Unknown: r.SPF.Result == TempError})
	}
	for _, s := range r.DKIM {
		if s.Result == Pass || s.Result == TempError {
			all = append(all, dmarc.Identity{Domain: s.Domain, Unknown: s.Result == TempError})
		}
	}
	return all
}
