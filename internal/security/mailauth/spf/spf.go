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

// Result is what a domain says of a host (RFC 7208, section 2.6).
type Result string

// The results.
const (
	None      Result = "none"
	Neutral   Result = "neutral"
	Pass      Result = "pass"
	Fail      Result = "fail"
	SoftFail  Result = "softfail"
	TempError Result = "temperror"
	PermError Result = "permerror"
)

// The bounds of what a record can make us ask (section 4.6.4).
const (
	mostTerms = 10 // terms that ask
	mostVoid  = 2  // of them such that find nothing
	mostHosts = 10 // hosts of one mx or ptr
)

// Query is what is judged.
type Query struct {
	// IP is the host that sends.
	IP netip.Addr
	// Local and Domain are the sender's address; where that is null, Local is "" and
	// Domain the name that the host gives itself (section 2.4). Domain is in ASCII.
	Local, Domain string
	// Helo is the name that the host gives itself.
	Helo string
	// Receiver is our own name, and Now the time, for explanations.
	Receiver string
	Now      time.Time
}

// Verdict is a result, and why it is that one.
type Verdict struct {
	Result Result
	// Reason is the directive that has matched, or what is wrong. Strangers wrote it.
	Reason string
	// Explanation is what the domain has the host told where the result is Fail (section
	// 6.2): one line of ASCII by a stranger, "" where there is none.
	Explanation string
}

// Check asks the DNS for what the sender's domain says.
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

// evaluation counts what is asked for one query.
type evaluation struct {
	ctx          context.Context
	ask          dns.Clients
	q            Query
	terms, voids int
	// names are those of the host that lead back to it, once they were asked for.
	names []string
	asked bool
}

// finding is what the record of a domain says.
type finding struct {
	result Result
	reason string
	// explanation is that of the record, and domain whose that is.
	explanation text
	domain      string
}

// problem ends an evaluation.
type problem struct {
	result Result
	reason string
}

func (p *problem) Error() string { return p.reason }

func wrong(reason string) error { return &problem{PermError, reason} }

// domain is check_host() (section 4).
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

func failed(err error) finding {
	var p *problem
	if !errors.As(err, &p) {
		return finding{result: TempError, reason: dns.Reason(err)}
	}
	return finding{result: p.result, reason: p.reason}
}

// wellFormed reports whether a record can be asked for (section 4.3): a name of several
// labels, and no address literal.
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

// record finds a domain's record, nil if there is none.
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

func absent(err error) bool { return errors.Is(err, dns.ErrNotFound) || errors.Is(err, dns.ErrNoData) }

// count counts a term that asks.
func (e *evaluation) count() error {
	if e.terms++; e.terms > mostTerms {
		return wrong(fmt.Sprintf("more than %d terms require DNS lookups", mostTerms))
	}
	return nil
}

// checkLookup is the end of an evaluation where the DNS is silent, or has too often nothing to
// say.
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

// name is the name that a term asks for.
func (e *evaluation) name(t text, domain string) string {
	if t == nil {
		return domain
	}
	return short(t.expand(func(letter byte) string { return e.value(letter, domain) }))
}

// matches asks what a directive wants to know (section 5).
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

// include is section 5.2.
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

// among reports whether the host is in one of the networks.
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

// exchanger is section 5.4.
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
