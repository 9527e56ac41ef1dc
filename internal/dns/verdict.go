package dns

import (
	"errors"
	"strings"

	"github.com/miekg/dns"
)

// Why a server's reply is passed over. Who refers to others, or speaks of
// something else, knows nothing of the name: a message must not be returned for
// it.
var (
	errCut     = errors.New("response is truncated even over TCP")
	errEmpty   = errors.New("response contains an empty record")
	errAside   = errors.New("response answers a different query")
	errRefers  = errors.New("server returned a referral and does not offer recursion")
	errHearsay = errors.New("negative response from a server that is neither recursive nor authoritative")
)

// judge returns why a reply says nothing about the question; nil for one with
// records or aliases, and for one by which there are decidedly none.
func judge(m *dns.Msg, q question) error {
	switch {
	case m.Rcode != dns.RcodeSuccess && m.Rcode != dns.RcodeNameError:
		return errors.New(dns.RcodeToString[m.Rcode] + reasons(m))
	case m.Truncated:
		return errCut
	}
	concerned := false
	for _, record := range m.Answer {
		h := record.Header()
		if h.Rrtype != q.qtype && h.Rrtype != dns.TypeCNAME {
			continue
		}
		if h.Rdlength == 0 && h.Rrtype != dns.TypeTXT { // a text without strings is none
			return errEmpty
		}
		concerned = concerned || strings.EqualFold(h.Name, q.name)
	}
	switch {
	case concerned, denies(m, q.name):
		return nil
	case len(m.Answer) > 0:
		return errAside
	case m.Rcode == dns.RcodeNameError:
		return errHearsay
	}
	return errRefers
}

// denies reports whether a reply can be believed that there is nothing at a
// name: it has the SOA record of the name's zone (RFC 2308, section 2), or
// comes from a resolver, or from a server of the zone, that leaves the record
// out. NS records in its place are a referral, unless the name does not exist.
func denies(m *dns.Msg, name string) bool {
	if proven(m, name) {
		return true
	}
	if len(m.Answer) > 0 || !m.RecursionAvailable && !m.Authoritative {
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

// proven reports whether a reply has the SOA record of a zone that a name can be
// in.
func proven(m *dns.Msg, name string) bool {
	for _, record := range m.Ns {
		if soa, ok := record.(*dns.SOA); ok && dns.IsSubDomain(soa.Hdr.Name, name) {
			return true
		}
	}
	return false
}
