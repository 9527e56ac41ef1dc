package dkimtest

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	miekg "github.com/miekg/dns"

	"quorumta/dns"
	"quorumta/internal/testenv"
)

// recordSet is a DNS handler that answers every query from its records. It returns SERVFAIL for names that
// start with "broken.".
type recordSet []miekg.RR

// parseRecords parses master file lines with absolute names.
func parseRecords(records string) (recordSet, error) {
	var w recordSet
	p := miekg.NewZoneParser(strings.NewReader(records), ".", "")
	p.SetDefaultTTL(300)
	for record, ok := p.Next(); ok; record, ok = p.Next() {
		w = append(w, record)
	}
	return w, p.Err()
}

// ServeDNS implements miekg.Handler.
func (rs recordSet) ServeDNS(to miekg.ResponseWriter, q *miekg.Msg) {
	r := new(miekg.Msg)
	r.SetReply(q)
	r.RecursionAvailable = true
	name := q.Question[0].Name
	r.Rcode = miekg.RcodeNameError
	for _, record := range rs {
		h := record.Header()
		if !miekg.IsSubDomain(strings.ToLower(name), strings.ToLower(h.Name)) {
			continue
		}
		r.Rcode = miekg.RcodeSuccess // the name or one below it exists
		if strings.EqualFold(h.Name, name) && h.Rrtype == q.Question[0].Qtype {
			r.Answer = append(r.Answer, record)
		}
	}
	if strings.HasPrefix(strings.ToLower(name), "broken.") {
		r.Answer = nil
		r.Rcode = miekg.RcodeServerFailure
	}
	if q.IsEdns0() == nil && r.Len() > miekg.MinMsgSize && to.RemoteAddr().Network() == "udp" {
		r.Answer = nil
		r.Truncated = true
	}
	_ = to.WriteMsg(r)
}

// serve answers queries at address over UDP and TCP until the returned servers are shut down.
func (rs recordSet) serve(address string) (at netip.AddrPort, servers []*miekg.Server, err error) {
	packets, listener, err := testenv.ListenUDPAndTCP(address)
	if err != nil {
		return at, nil, err
	}
	servers = []*miekg.Server{{PacketConn: packets, Handler: rs}, {Listener: listener, Handler: rs}}
	for _, s := range servers {
		go func() { _ = s.ActivateAndServe() }()
	}
	return netip.MustParseAddrPort(packets.LocalAddr().String()), servers, nil
}

// Resolver returns a resolver that sees only the given records, which are master file lines with absolute
// names. Lookups of names that start with "broken." fail temporarily.
func Resolver(t testing.TB, records string) *dns.Resolver {
	t.Helper()
	w, err := parseRecords(records)
	if err != nil {
		t.Fatal(err)
	}
	at, servers, err := w.serve("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	settings, err := dns.LoadSettings(dns.Options{Servers: []netip.AddrPort{at}, Timeout: 10 * time.Second, Tries: 2})
	if err != nil {
		t.Fatal(err)
	}
	r, err := dns.New(settings, 0, nil)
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
