package throughput

import (
	"fmt"

	"github.com/miekg/dns"

	"quorumta/internal/testenv"
)

// txtRecords returns the SPF, DMARC and DKIM records by name, given the DKIM records of the relay and the
// author.
func txtRecords(relay, author string) map[string]string {
	return map[string]string{
		authorDomain + ".":                                   "v=spf1 include:_spf." + authorDomain + " -all",
		"_spf." + authorDomain + ".":                         "v=spf1 ip4:192.0.2.0/24 ip4:127.0.0.0/8 -all",
		"_dmarc." + authorDomain + ".":                       "v=DMARC1; p=reject",
		authorSelector + "._domainkey." + authorDomain + ".": author,
		"out._domainkey.relay.bench.example.":                relay,
	}
}

// startDNS serves the TXT records from memory over UDP and TCP, as fast as a resolver with a warm cache.
func (s *CheckedSetup) startDNS(address string, texts map[string]string) error {
	conn, l, err := testenv.ListenUDPAndTCP(address)
	if err != nil {
		return fmt.Errorf("open the DNS server's port: %w", err)
	}
	s.closers = append(s.closers, conn.Close, l.Close)
	s.DNS = conn.LocalAddr().String()
	handler := dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) { _ = w.WriteMsg(dnsResponse(q, texts)) }) // the client retries a lost response
	go func() { _ = (&dns.Server{PacketConn: conn, Handler: handler}).ActivateAndServe() }()                     // until Close
	go func() { _ = (&dns.Server{Listener: l, Handler: handler}).ActivateAndServe() }()
	return nil
}

// dnsResponse returns the response to q from the TXT records in texts, with NXDOMAIN for unknown names.
func dnsResponse(q *dns.Msg, texts map[string]string) *dns.Msg {
	const ttl = 3600
	m := new(dns.Msg).SetReply(q)
	m.RecursionAvailable = true
	if len(q.Question) != 1 {
		m.Rcode = dns.RcodeFormatError
		return m
	}
	if o := q.IsEdns0(); o != nil {
		m.SetEdns0(o.UDPSize(), false)
	}
	question := q.Question[0]
	text, known := texts[dns.CanonicalName(question.Name)]
	if known && question.Qtype == dns.TypeTXT {
		r := &dns.TXT{Hdr: dns.RR_Header{Name: question.Name, Rrtype: dns.TypeTXT, Class: dns.ClassINET, Ttl: ttl}}
		// A string in a TXT record has at most 255 bytes (RFC 1035, section 3.3).
		for ; len(text) > 255; text = text[255:] {
			r.Txt = append(r.Txt, text[:255])
		}
		r.Txt = append(r.Txt, text)
		m.Answer = []dns.RR{r}
		return m
	}
	if !known {
		m.Rcode = dns.RcodeNameError
	}
	// The SOA record allows the negative response to be cached (RFC 2308).
	m.Ns = []dns.RR{&dns.SOA{Hdr: dns.RR_Header{Name: "example.", Rrtype: dns.TypeSOA, Class: dns.ClassINET, Ttl: ttl},
		Ns: "ns.example.", Mbox: "hostmaster.example.", Serial: 1, Refresh: ttl, Retry: ttl, Expire: ttl, Minttl: ttl}}
	return m
}
