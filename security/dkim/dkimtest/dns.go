package dkimtest

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	ours "quorumta/dns"
	"quorumta/internal/testenv"
)

// recordSet is a DNS handler that answers every query from its records. It returns SERVFAIL for names that
// start with "broken.".
type recordSet []dns.RR

// parseRecords parses master file lines with absolute names.
func parseRecords(records string) (recordSet, error) {
	var w recordSet
	p := dns.NewZoneParser(strings.NewReader(records), ".", "")
	p.SetDefaultTTL(300)
	for record, ok := p.Next(); ok; record, ok = p.Next() {
		w = append(w, record)
	}
	return w, p.Err()
}

// ServeDNS implements dns.Handler.
func (rs recordSet) ServeDNS(to dns.ResponseWriter, q *dns.Msg) {
	r := new(dns.Msg)
	r.SetReply(q)
	r.RecursionAvailable = true
	name := q.Question[0].Name
	r.Rcode = dns.RcodeNameError
	for _, record := range rs {
		h := record.Header()
		if !dns.IsSubDomain(strings.ToLower(name), strings.ToLower(h.Name)) {
			continue
		}
		r.Rcode = dns.RcodeSuccess // the name or one below it exists
		if strings.EqualFold(h.Name, name) && h.Rrtype == q.Question[0].Qtype {
			r.Answer = append(r.Answer, record)
		}
	}
	if strings.HasPrefix(strings.ToLower(name), "broken.") {
		r.Answer, r.Rcode = nil, dns.RcodeServerFailure
	}
	if q.IsEdns0() == nil && r.Len() > dns.MinMsgSize && to.RemoteAddr().Network() == "udp" {
		r.Answer, r.Truncated = nil, true
	}
	_ = to.WriteMsg(r)
}

// serve answers queries at address over UDP and TCP until the returned servers are shut down.
func (rs recordSet) serve(address string) (at netip.AddrPort, servers []*dns.Server, err error) {
	packets, listener, err := testenv.ListenUDPAndTCP(address)
	if err != nil {
		return at, nil, err
	}
	servers = []*dns.Server{{PacketConn: packets, Handler: rs}, {Listener: listener, Handler: rs}}
	for _, s := range servers {
		go func() { _ = s.ActivateAndServe() }()
	}
	return netip.MustParseAddrPort(packets.LocalAddr().String()), servers, nil
}

// Resolver returns a resolver that sees only the given records, which are master file lines with absolute
// names. Lookups of names that start with "broken." fail temporarily.
func Resolver(t testing.TB, records string) *ours.Resolver {
	t.Helper()
	w, err := parseRecords(records)
	if err != nil {
		t.Fatal(err)
	}
	at, servers, err := w.serve("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	settings, err := ours.LoadSettings(ours.Options{Servers: []netip.AddrPort{at}, Timeout: 10 * time.Second, Tries: 2})
	if err != nil {
		t.Fatal(err)
	}
	r, err := ours.New(settings, 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		r.Close()
		for _, s := range servers {
			_ = s.Shutdown()
		}
	})
	return r
}
