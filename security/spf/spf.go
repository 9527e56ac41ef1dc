package spf

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"quorumta/dns"
)

// Result is the outcome of an SPF check (RFC 7208, section 2.6).
type Result string

// SPF results.
const (
	None      Result = "none"
	Neutral   Result = "neutral"
	Pass      Result = "pass"
	Fail      Result = "fail"
	SoftFail  Result = "softfail"
	TempError Result = "temperror"
	PermError Result = "permerror"
)

// DNS lookup limits (section 4.6.4).
const (
	maxLookupTerms = 10 // terms that need a lookup
	maxVoidLookups = 2  // lookups that return no records
	maxHosts       = 10 // hosts per mx or ptr mechanism
)

// Query holds the inputs of an SPF check.
type Query struct {
	// IP is the client's address.
	IP netip.Addr
	// Local and Domain form the sender address. For the null sender, Local is "" and Domain is the HELO name
	// (section 2.4). Domain is in ASCII.
	Local, Domain string
	// Helo is the client's HELO name.
	Helo string
	// Receiver is our host name and Now the current time, for explanations.
	Receiver string
	Now      time.Time
}

// Verdict is an SPF result with its reason.
type Verdict struct {
	Result Result
	// Reason is the matching directive or a description of the error. It contains untrusted input.
	Reason string
	// Explanation is the domain's explanation for a Fail (section 6.2): one untrusted line of ASCII, or "".
	Explanation string
}

// Check evaluates the SPF record of q.Domain for the client q.IP.
func Check(ctx context.Context, resolver dns.ClientResolver, q Query) Verdict {
	q.IP = q.IP.Unmap().WithZone("")
	if q.Local == "" {
		q.Local = "postmaster"
	}
	e := &evaluation{ctx: ctx, resolver: resolver, q: q}
	found := finding{result: None, reason: "the client has no IP address"}
	if q.IP.IsValid() {
		found = e.checkHost(q.Domain)
	}
	v := Verdict{Result: found.result, Reason: found.reason}
	if found.result == Fail {
		v.Explanation = e.explain(found)
	}
	return v
}

// evaluation holds the state and lookup counters of one check.
type evaluation struct {
	ctx          context.Context
	resolver     dns.ClientResolver
	q            Query
	terms, voids int
	// names holds the client's forward-confirmed PTR names once namesLoaded is set.
	names       []string
	namesLoaded bool
}

// finding is the result of evaluating one domain's record.
type finding struct {
	result Result
	reason string
	// explanation is the exp= target of the matching record, and domain is that record's domain.
	explanation macroString
	domain      string
}

// evaluationError is an error that ends an evaluation with the given result.
type evaluationError struct {
	result Result
	reason string
}

func (p *evaluationError) Error() string { return p.reason }

// permanentError returns an error that ends the evaluation with PermError.
func permanentError(reason string) error { return &evaluationError{PermError, reason} }

// checkHost evaluates the SPF record of a domain. It is check_host() in section 4.
func (e *evaluation) checkHost(name string) finding {
	if !isValidDomain(name) {
		return finding{result: None, reason: fmt.Sprintf("%q is not a valid domain", name)}
	}
	r, err := e.lookupRecord(name)
	if err != nil {
		return findingFromError(err)
	}
	if r == nil {
		return finding{result: None, reason: name + " has no SPF record"}
	}
	for _, d := range r.directives {
		ok, err := e.matches(&d, name)
		if err != nil {
			return findingFromError(err)
		}
		if ok {
			return finding{result: d.result, reason: d.source, explanation: r.explanation, domain: name}
		}
	}
	if r.redirect == nil {
		return finding{result: Neutral, reason: "no mechanism matches"}
	}
	if err := e.countLookupTerm(); err != nil {
		return findingFromError(err)
	}
	found := e.checkHost(e.targetName(r.redirect, name))
	if found.result == None {
		found.result = PermError // section 6.1
	}
	return found
}

// findingFromError converts an evaluation error to a finding. DNS failures become TempError.
func findingFromError(err error) finding {
	p, ok := errors.AsType[*evaluationError](err)
	if !ok {
		return finding{result: TempError, reason: dns.FailureReason(err)}
	}
	return finding{result: p.result, reason: p.reason}
}

// isValidDomain reports whether name can have an SPF record: it has several valid labels and is not an address
// literal (section 4.3).
func isValidDomain(name string) bool {
	name = strings.TrimSuffix(name, ".")
	if len(name) > 253 || !strings.Contains(name, ".") || strings.HasPrefix(name, "[") {
		return false
	}
	for label := range strings.SplitSeq(name, ".") {
		if label == "" || len(label) > 63 {
			return false
		}
	}
	return true
}

// lookupRecord fetches and parses the domain's SPF record. It returns nil if there is none.
func (e *evaluation) lookupRecord(name string) (*record, error) {
	texts, err := e.resolver.LookupTXT(e.ctx, name)
	if err != nil && !isNegative(err) {
		return nil, err
	}
	found := ""
	for _, s := range texts {
		if !isRecord(s) {
			continue
		}
		if found != "" {
			return nil, permanentError(name + " has multiple SPF records")
		}
		found = s
	}
	if found == "" {
		return nil, nil
	}
	r, err := parseRecord(found)
	if err != nil {
		return nil, permanentError("the SPF record of " + name + " is invalid: " + err.Error())
	}
	return r, nil
}

// isNegative reports whether err is a negative DNS answer rather than a failure.
func isNegative(err error) bool {
	return errors.Is(err, dns.ErrNotFound) || errors.Is(err, dns.ErrNoData)
}

// countLookupTerm counts a term that needs DNS, and fails once the limit is exceeded.
func (e *evaluation) countLookupTerm() error {
	e.terms++
	if e.terms > maxLookupTerms {
		return permanentError(fmt.Sprintf("the SPF record needs more than %d DNS lookups", maxLookupTerms))
	}
	return nil
}

// checkLookup counts a lookup that found no records (a void lookup). It returns the error that ends the evaluation after
// a DNS failure or too many void lookups.
func (e *evaluation) checkLookup(found int, err error) error {
	if err != nil && !isNegative(err) {
		return err
	}
	if found == 0 {
		e.voids++
		if e.voids > maxVoidLookups {
			return permanentError(fmt.Sprintf("more than %d DNS lookups for the SPF record found nothing (void lookups)", maxVoidLookups))
		}
	}
	return nil
}

// targetName expands a term's domain-spec, which defaults to domain.
func (e *evaluation) targetName(t macroString, domain string) string {
	if t == nil {
		return domain
	}
	return truncateName(t.expand(func(letter byte) string { return e.macroValue(letter, domain) }))
}

// matches reports whether the directive's mechanism matches the client (section 5).
func (e *evaluation) matches(d *directive, domain string) (bool, error) {
	switch d.mechanism {
	case "all":
		return true, nil
	case "ip4", "ip6":
		return d.net.Contains(e.q.IP), nil
	}
	if err := e.countLookupTerm(); err != nil {
		return false, err
	}
	name := e.targetName(d.domain, domain)
	switch d.mechanism {
	case "include":
		return e.matchInclude(name)
	case "a":
		addrs, err := e.resolver.LookupAddrs(e.ctx, name, e.q.IP.Is6())
		return e.clientInNetworks(addrs, d), e.checkLookup(len(addrs), err)
	case "exists":
		addrs, err := e.resolver.LookupAddrs(e.ctx, name, false)
		return len(addrs) > 0, e.checkLookup(len(addrs), err)
	case "mx":
		return e.matchMX(name, d)
	}
	return e.validatedNameIn(name) != "", nil // ptr
}

// matchInclude evaluates an include mechanism (section 5.2).
func (e *evaluation) matchInclude(name string) (bool, error) {
	found := e.checkHost(name)
	switch found.result {
	case TempError, PermError:
		return false, &evaluationError{found.result, found.reason}
	case None:
		return false, permanentError("included domain " + name + " has no SPF record")
	}
	return found.result == Pass, nil
}

// clientInNetworks reports whether the client shares a network with any of addrs, using the prefix lengths of
// d.
func (e *evaluation) clientInNetworks(addrs []netip.Addr, d *directive) bool {
	bits := d.prefixLen4
	if e.q.IP.Is6() {
		bits = d.prefixLen6
	}
	for _, a := range addrs {
		if net, err := a.Prefix(bits); err == nil && net.Contains(e.q.IP) {
			return true
		}
	}
	return false
}

// matchMX evaluates an mx mechanism (section 5.4).
func (e *evaluation) matchMX(name string, d *directive) (bool, error) {
	hosts, err := e.resolver.LookupMX(e.ctx, name)
	if err := e.checkLookup(len(hosts), err); err != nil {
		return false, err
	}
	if len(hosts) > maxHosts {
		return false, permanentError(fmt.Sprintf("%s has more than %d MX hosts", name, maxHosts))
	}
	for _, host := range hosts {
		addrs, err := e.resolver.LookupAddrs(e.ctx, host, e.q.IP.Is6())
		if err != nil && !isNegative(err) {
			return false, err
		}
		if e.clientInNetworks(addrs, d) {
			return true, nil
		}
	}
	return false, nil
}
