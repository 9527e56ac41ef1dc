package dmarc

import "strings"

// Policy is the treatment that a domain requests for mail that fails DMARC.
type Policy string

// Policies (RFC 9989, section 4.7), from least to most strict.
const (
	PolicyNone Policy = "none"
	Quarantine Policy = "quarantine"
	Reject     Policy = "reject"
)

// valid reports whether p is a defined policy.
func (p Policy) valid() bool { return p == PolicyNone || p == Quarantine || p == Reject }

// record is a parsed DMARC record.
type record struct {
	// p applies to the domain, sp to its subdomains and np to nonexistent subdomains. Each is "" if absent.
	p, sp, np Policy
	// Strict alignment requires the same domain, not only the same organizational domain.
	strictDKIM, strictSPF bool
	// psd is "y" for a public suffix domain and "n" for an organizational domain.
	psd string
	// testing (t=y) requests a policy one level less strict.
	testing bool
	// invalid is set if the policy is invalid and the record must be ignored.
	invalid bool
}

// parseRecord parses a TXT record, or returns nil if it is not a DMARC record. Unknown and malformed tags are
// ignored (section 4.8).
func parseRecord(text string) *record {
	version, rest, _ := strings.Cut(text, ";")
	name, value, _ := strings.Cut(version, "=")
	if trimWSP(name) != "v" || trimWSP(value) != "DMARC1" {
		return nil
	}
	tags := map[string]string{}
	for tag := range strings.SplitSeq(rest, ";") {
		name, value, _ := strings.Cut(tag, "=")
		name = strings.ToLower(trimWSP(name))
		if tags[name] == "" {
			tags[name] = trimWSP(value)
		}
	}
	policy := func(name string) Policy { return Policy(strings.ToLower(tags[name])) }
	r := &record{
		p: policy("p"), sp: policy("sp"), np: policy("np"), psd: strings.ToLower(tags["psd"]),
		strictDKIM: strings.EqualFold(tags["adkim"], "s"), strictSPF: strings.EqualFold(tags["aspf"], "s"),
		testing: strings.EqualFold(tags["t"], "y"),
	}
	if !r.p.valid() || (r.sp != "" && !r.sp.valid()) || (r.np != "" && !r.np.valid()) {
		// An invalid policy counts as p=none if the record requests reports (section 4.10.1).
		r.invalid = !strings.Contains(tags["rua"], ":")
		r.p = PolicyNone
		r.sp = ""
		r.np = ""
	}
	return r
}

func trimWSP(s string) string { return strings.Trim(s, " \t") }

// milderPolicy maps each policy to the next less strict one.
var milderPolicy = map[Policy]Policy{Reject: Quarantine, Quarantine: PolicyNone, PolicyNone: PolicyNone}

// effectivePolicy returns the policy for the record's own domain or, if isSubdomain is set, for a subdomain, which
// may or may not exist.
func (r *record) effectivePolicy(isSubdomain, exists bool) Policy {
	p := r.p
	if isSubdomain {
		if r.sp != "" {
			p = r.sp
		}
		if r.np != "" && !exists {
			p = r.np
		}
	}
	if r.testing {
		return milderPolicy[p]
	}
	return p
}
