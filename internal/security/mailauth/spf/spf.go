package spf

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"quorumta/internal/dns"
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
	mostTerms = 10 // terms that need a lookup
	mostVoid  = 2  // lookups that return no records
	mostHosts = 10 // hosts per mx or ptr mechanism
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
func Check(ctx context.Context, ask dns.Clients, q Query) Verdict {
	q.IP = q.IP.Unmap().WithZone("")
	if q.Local == "" {
		q.Local = "postmaster"
	}
	e := &evaluation{ctx: ctx, ask: ask, q: q}
	found := finding{result: None, reason: "the client has no IP address"}
	if q.IP.IsValid() {
		found = e.domain(q.Domain)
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
	ask          dns.Clients
	q            Query
	terms, voids int
	// names holds the client's forward-confirmed PTR names once namesLoaded is set.
	names []string
	asked bool
}

// finding is the result of evaluating one domain's record.
type finding struct {
	result Result
	reason string
	// explanation is the exp= target of the matching record, and domain is that record's domain.
	explanation text
	domain      string
}

// problem is an error that ends an evaluation with the given result.
type problem struct {
	result Result
	reason string
}

func (p *problem) Error() string { return p.reason }

// permanentError returns an error that ends the evaluation with PermError.
func wrong(reason string) error { return &problem{PermError, reason} }

// checkHost evaluates the SPF record of a domain. It is check_host() in section 4.
func (e *evaluation) domain(name string) finding {
	if !wellFormed(name) {
		return finding{result: None, reason: fmt.Sprintf("%q is not a valid domain", name)}
	}
	r, err := e.record(name)
	if err != nil {
		return failed(err)
	}
	if r == nil {
		return finding{result: None, reason: name + " has no SPF record"}
	}
	for _, d := range r.directives {
		ok, err := e.matches(&d, name)
		if err != nil {
			return failed(err)
		}
		if ok {
			return finding{result: d.result, reason: d.source, explanation: r.explanation, domain: name}
		}
	}
	if r.redirect == nil {
		return finding{result: Neutral, reason: "no mechanism matches"}
	}
	if err := e.count(); err != nil {
		return failed(err)
	}
	found := e.domain(e.name(r.redirect, name))
	if found.result == None {
		found.result = PermError // section 6.1
	}
	return found
}

// findingFromError converts an evaluation error to a finding. DNS failures become TempError.
func failed(err error) finding {
	var p *problem
	if !errors.As(err, &p) {
		return finding{result: TempError, reason: dns.Reason(err)}
	}
	return finding{result: p.result, reason: p.reason}
}

// wellFormed reports whether name can have an SPF record: it has several valid labels and is not an address
// literal (section 4.3).
func wellFormed(name string) bool {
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
func (e *evaluation) record(name string) (*record, error) {
	texts, err := e.ask.Texts(e.ctx, name)
	if err != nil && !absent(err) {
		return nil, err
	}
	found := ""
	for _, s := range texts {
		if !isRecord(s) {
			continue
		}
		if found != "" {
			return nil, wrong(name + " has multiple SPF records")
		}
		found = s
	}
	if found == "" {
		return nil, nil
	}
	r, err := parse(found)
	if err != nil {
		return nil, wrong("the SPF record of " + name + " is invalid: " + err.Error())
	}
	return r, nil
}

// isNegative reports whether err is a negative DNS answer rather than a failure.
func absent(err error) bool { return errors.Is(err, dns.ErrNotFound) || errors.Is(err, dns.ErrNoData) }

// countLookupTerm counts a term that needs DNS, and fails once the limit is exceeded.
func (e *evaluation) count() error {
	if e.terms++; e.terms > mostTerms {
		return wrong(fmt.Sprintf("more than %d terms require DNS lookups", mostTerms))
	}
	return nil
}

// checkLookup returns the error that ends the evaluation after a lookup that found the given number of
// records: a DNS failure, or too many void lookups.
func (e *evaluation) checkLookup(found int, err error) error {
	if err != nil && !absent(err) {
		return err
	}
	if found == 0 {
		if e.voids++; e.voids > mostVoid {
			return wrong(fmt.Sprintf("more than %d void DNS lookups", mostVoid))
		}
	}
	return nil
}

// targetName expands a term's domain-spec, which defaults to domain.
func (e *evaluation) name(t text, domain string) string {
	if t == nil {
		return domain
	}
	return short(t.expand(func(letter byte) string { return e.value(letter, domain) }))
}

// matches reports whether the directive's mechanism matches the client (section 5).
func (e *evaluation) matches(d *directive, domain string) (bool, error) {
	switch d.mechanism {
	case "all":
		return true, nil
	case "ip4", "ip6":
		return d.net.Contains(e.q.IP), nil
	}
	if err := e.count(); err != nil {
		return false, err
	}
	name := e.name(d.domain, domain)
	switch d.mechanism {
	case "include":
		return e.include(name)
	case "a":
		addrs, err := e.ask.Addresses(e.ctx, name, e.q.IP.Is6())
		return e.among(addrs, d), e.checkLookup(len(addrs), err)
	case "exists":
		addrs, err := e.ask.Addresses(e.ctx, name, false)
		return len(addrs) > 0, e.checkLookup(len(addrs), err)
	case "mx":
		return e.exchanger(name, d)
	}
	return e.named(name) != "", nil // ptr
}

// matchInclude evaluates an include mechanism (section 5.2).
func (e *evaluation) include(name string) (bool, error) {
	found := e.domain(name)
	switch found.result {
	case TempError, PermError:
		return false, &problem{found.result, found.reason}
	case None:
		return false, wrong("included domain " + name + " has no SPF record")
	}
	return found.result == Pass, nil
}

// clientInNetworks reports whether the client shares a network with any of addrs, using the prefix lengths of
// d.
func (e *evaluation) among(addrs []netip.Addr, d *directive) bool {
	bits := d.four
	if e.q.IP.Is6() {
		bits = d.six
	}
	for _, a := range addrs {
		if net, err := a.Prefix(bits); err == nil && net.Contains(e.q.IP) {
			return true
		}
	}
	return false
}

// matchMX evaluates an mx mechanism (section 5.4).
func (e *evaluation) exchanger(name string, d *directive) (bool, error) {
	hosts, err := e.ask.Exchangers(e.ctx, name)
	if err := e.checkLookup(len(hosts), err); err != nil {
		return false, err
	}
	if len(hosts) > mostHosts {
		return false, wrong(fmt.Sprintf("%s has more than %d MX hosts", name, mostHosts))
	}
	for _, host := range hosts {
		addrs, err := e.ask.Addresses(e.ctx, host, e.q.IP.Is6())
		if err != nil && !absent(err) {
			return false, err
		}
		if e.among(addrs, d) {
			return true, nil
		}
	}
	return false, nil
}
