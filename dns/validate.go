package dns

import (
	"errors"
	"strings"

	"github.com/miekg/dns"
)

// Reasons to discard a response. A referral or an unrelated answer proves nothing about the name, and must not
// cause a bounce.
var (
	errTruncated        = errors.New("the DNS response is truncated even over TCP")
	errEmpty            = errors.New("the DNS response contains an empty record")
	errUnrelated        = errors.New("the DNS response answers a different query")
	errReferral         = errors.New("the DNS server returned a referral and does not offer recursion")
	errNotAuthoritative = errors.New("the DNS server reported no records, but it is neither recursive nor authoritative")
)

// validateResponse returns nil if m has records or a CNAME for q, or is a credible negative answer. Otherwise
// it returns why the response is unusable.
func validateResponse(m *dns.Msg, q question) error {
	switch {
	case m.Rcode != dns.RcodeSuccess && m.Rcode != dns.RcodeNameError:
		return errors.New(dns.RcodeToString[m.Rcode] + extendedErrors(m))
	case m.Truncated:
		return errTruncated
	}
	relevant := false
	for _, record := range m.Answer {
		h := record.Header()
		if h.Rrtype != q.qtype && h.Rrtype != dns.TypeCNAME {
			continue
		}
		if h.Rdlength == 0 && h.Rrtype != dns.TypeTXT { // an empty TXT record is harmless
			return errEmpty
		}
		relevant = relevant || strings.EqualFold(h.Name, q.name)
	}
	switch {
	case relevant, isCredibleNegative(m, q.name):
		return nil
	case len(m.Answer) > 0:
		return errUnrelated
	case m.Rcode == dns.RcodeNameError:
		return errNotAuthoritative
	}
	return errReferral
}

// isCredibleNegative reports whether m can be accepted as a negative answer for name. It must carry the SOA
// record of the name's zone (RFC 2308, section 2) or come from a recursive or authoritative server. NS records
// without an SOA record are a referral, unless the response is NXDOMAIN.
func isCredibleNegative(m *dns.Msg, name string) bool {
	if hasEnclosingSOA(m, name) {
		return true
	}
	if len(m.Answer) > 0 || (!m.RecursionAvailable && !m.Authoritative) {
		return false
	}
	if m.Rcode == dns.RcodeNameError {
		return true
	}
	for _, record := range m.Ns {
		if record.Header().Rrtype == dns.TypeNS {
			return false
		}
	}
	return true
}

// hasEnclosingSOA reports whether the authority section has the SOA record of a zone that can contain name.
func hasEnclosingSOA(m *dns.Msg, name string) bool {
	for _, record := range m.Ns {
		if soa, ok := record.(*dns.SOA); ok && dns.IsSubDomain(soa.Hdr.Name, name) {
			return true
		}
	}
	return false
}
