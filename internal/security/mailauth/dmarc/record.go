package dmarc

import "strings"

// Policy is what a domain wants done with mail that is not its own.
type Policy string

// The policies (RFC 9989, section 4.7), from the mildest.
const (
	Nothing    Policy = "none"
	Quarantine Policy = "quarantine"
	Reject     Policy = "reject"
)

// known reports whether a policy is one.
func (p Policy) known() bool { return p == Nothing || p == Quarantine || p == Reject }

// record is what a domain publishes.
type record struct {
	// p is for the domain, sp for those below it, np for such as do not exist; "" where the
	// record does not say.
	p, sp, np Policy
	// Strict is that only the same domain will do, not one of the same organisation.
	strictDKIM, strictSPF bool
	// psd is "y" where others can register names below the domain, "n" where it is an
	// organisation's own.
	psd string
	// testing: the domain would like a milder policy than it names.
	testing bool
	// broken: it names a policy that does not exist, and says nothing.
	broken bool
}

// parse reads a TXT record, nil where it is none of DMARC. What is wrong or unknown in it does
// not count (section 4.8).
func parse(text string) *record {
	version, rest, _ := strings.Cut(text, ";")
	name, value, _ := strings.Cut(version, "=")
	if trim(name) != "v" || trim(value) != "DMARC1" {
		return nil
	}
	tags := map[string]string{}
	for tag := range strings.SplitSeq(rest, ";") {
		name, value, _ := strings.Cut(tag, "=")
		if name = strings.ToLower(trim(name)); tags[name] == "" {
			tags[name] = trim(value)
		}
	}
	policy := func(name string) Policy { return Policy(strings.ToLower(tags[name])) }
	r := &record{
		p: policy("p"), sp: policy("sp"), np: policy("np"), psd: strings.ToLower(tags["psd"]),
		strictDKIM: strings.EqualFold(tags["adkim"], "s"), strictSPF: strings.EqualFold(tags["aspf"], "s"),
		testing: strings.EqualFold(tags["t"], "y"),
	}
	if !r.p.known() || r.sp != "" && !r.sp.known() || r.np != "" && !r.np.known() {
		// Who wants reports at least wants to be looked at (section 4.10.1).
		r.broken = !strings.Contains(tags["rua"], ":")
		r.p, r.sp, r.np = Nothing, "", ""
	}
	return r
}

func trim(s string) string { return strings.Trim(s, " \t") }

// milder is one step below a policy.
var milder = map[Policy]Policy{Reject: Quarantine, Quarantine: Nothing, Nothing: Nothing}

// policy is what the record says of a domain: its own, or one below it, which may not exist.
func (r *record) policy(below, exists bool) Policy {
	p := r.p
	if below {
		if r.sp != "" {
			p = r.sp
		}
		if r.np != "" && !exists {
			p = r.np
		}
	}
	if r.testing {
		return milder[p]
	}
	return p
}
