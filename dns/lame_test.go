package dns

import (
	"errors"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"quorumta/internal/testenv"

	"github.com/miekg/dns"
)

// oddServer is a misbehaving name server. It receives a reply that has the question set and RA and AA clear.
type oddServer func(q, reply *dns.Msg, overTCP bool)

func (f oddServer) ServeDNS(w dns.ResponseWriter, q *dns.Msg) {
	m := new(dns.Msg).SetReply(q)
	f(q, m, w.RemoteAddr().Network() == "tcp")
	_ = w.WriteMsg(m)
}

// rcode answers with a code and nothing else.
func rcode(code int) oddServer {
	return func(_, m *dns.Msg, _ bool) { m.Rcode, m.RecursionAvailable = code, true }
}

// inconclusiveServers returns servers whose responses prove nothing about a name.
func inconclusiveServers() map[string]oddServer {
	return map[string]oddServer{
		"refers":         func(_, m *dns.Msg, _ bool) {},
		"refers by name": func(_, m *dns.Msg, _ bool) { m.Ns = []dns.RR{record("example. 300 IN NS ns.example.")} },
		"refers upward": func(_, m *dns.Msg, _ bool) {
			m.RecursionAvailable = true
			m.Ns = []dns.RR{record(". 300 IN NS a.root-servers.net.")}
		},
		"refers with glue": func(_, m *dns.Msg, _ bool) {
			m.Authoritative = true
			m.Ns = []dns.RR{record("example. 300 IN NS ns.example.")}
			m.Extra = []dns.RR{record("ns.example. 300 IN A 192.0.2.1")}
		},
		"denies without knowing": func(_, m *dns.Msg, _ bool) { m.Rcode = dns.RcodeNameError },
		"denies another zone": func(_, m *dns.Msg, _ bool) {
			m.Ns = []dns.RR{record("elsewhere. 300 IN SOA ns. admin. 1 2 3 4 60")}
		},
		"answers for another name": func(_, m *dns.Msg, _ bool) {
			m.RecursionAvailable = true
			m.Answer = []dns.RR{record("other.example. 300 IN MX 10 other.example."), record("other.example. 300 IN A 192.0.2.66")}
		},
		"record without data": func(q, m *dns.Msg, _ bool) {
			m.RecursionAvailable = true
			h := dns.RR_Header{Name: q.Question[0].Name, Rrtype: q.Question[0].Qtype, Class: dns.ClassINET, Ttl: 300}
			m.Answer = []dns.RR{&dns.ANY{Hdr: h}}
		},
		"cut short everywhere": func(_, m *dns.Msg, _ bool) { m.Truncated, m.RecursionAvailable = true, true },
		"refused":              rcode(dns.RcodeRefused),
		"not implemented":      rcode(dns.RcodeNotImplemented),
		"format error":         rcode(dns.RcodeFormatError),
		"failure":              rcode(dns.RcodeServerFailure),
		"not authoritative":    rcode(dns.RcodeNotAuth),
		"not in zone":          rcode(dns.RcodeNotZone),
		"reserved code":        rcode(15),
		"refused, question left out": func(_, m *dns.Msg, _ bool) {
			m.Rcode, m.Question = dns.RcodeRefused, nil
		},
		"format error, question left out": func(_, m *dns.Msg, _ bool) {
			m.Rcode, m.Question = dns.RcodeFormatError, nil
		},
	}
}

// An inconclusive response never bounces mail. The next server is tried, and without one the failure is
// temporary.
func TestInconclusiveResponseTriesNextServer(t *testing.T) {
	for name, odd := range inconclusiveServers() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			addr := serveHandler(t, odd)
			alone := newResolver(t, Options{Servers: []netip.AddrPort{addr}, Timeout: 20 * time.Second})
			start := time.Now()
			if mx, _, err := alone.LookupMX(t.Context(), "two.example"); !errors.Is(err, ErrTemporary) {
				t.Errorf("alone: MX %v, %v; want a temporary failure", mx, err)
			}
			if addrs, _, err := alone.LookupHost(t.Context(), "a.two.example"); !errors.Is(err, ErrTemporary) {
				t.Errorf("alone: addresses %v, %v; want a temporary failure", addrs, err)
			}
			both := newResolver(t, Options{Servers: []netip.AddrPort{addr, serve(t, testZone())}, Timeout: 20 * time.Second})
			if mx, _, err := both.LookupMX(t.Context(), "two.example"); err != nil || len(mx) != 2 {
				t.Errorf("with a second server: LookupMX() = %v, %v; want 2 records", mx, err)
			}
			if _, _, err := both.LookupMX(t.Context(), "missing.example"); !errors.Is(err, ErrNotFound) {
				t.Errorf("with a second server: LookupMX(missing.example) error = %v, want ErrNotFound", err)
			}
			if elapsed := time.Since(start); elapsed > 15*time.Second {
				t.Errorf("lookups took %v: a response was ignored until the timeout", elapsed)
			}
		})
	}
}

// Credible negative answers are accepted even without the SOA record of RFC 2308, which small forwarders omit.
func TestCredibleNegativeAnswerIsAccepted(t *testing.T) {
	soa := record("example. 300 IN SOA ns. admin. 1 2 3 4 60")
	for name, test := range map[string]struct {
		odd  oddServer
		want error
	}{
		"recursive, no name":     {rcode(dns.RcodeNameError), ErrNotFound},
		"recursive, no data":     {rcode(dns.RcodeSuccess), ErrNoData},
		"authoritative, no name": {func(_, m *dns.Msg, _ bool) { m.Authoritative, m.Rcode = true, dns.RcodeNameError }, ErrNotFound},
		"authoritative, no data": {func(_, m *dns.Msg, _ bool) { m.Authoritative = true }, ErrNoData},
		"from memory, no name":   {func(_, m *dns.Msg, _ bool) { m.Ns, m.Rcode = []dns.RR{soa}, dns.RcodeNameError }, ErrNotFound},
		"from memory, no data":   {func(_, m *dns.Msg, _ bool) { m.Ns = []dns.RR{soa} }, ErrNoData},
		"by the zone's servers, too": {func(_, m *dns.Msg, _ bool) {
			m.RecursionAvailable, m.Rcode = true, dns.RcodeNameError
			m.Ns = []dns.RR{record("example. 300 IN NS ns.example.")}
		}, ErrNotFound},
	} {
		r := newResolver(t, Options{Servers: []netip.AddrPort{serveHandler(t, test.odd)}})
		if _, _, err := r.LookupMX(t.Context(), "two.example"); !errors.Is(err, test.want) {
			t.Errorf("%s: got %v, want %v", name, err, test.want)
		}
	}
}

// A CNAME target is queried separately unless the response has the SOA record of its zone.
func TestCNAMETargetIsQueriedSeparately(t *testing.T) {
	for name, change := range map[string]func(*dns.Msg){
		"denied":           func(m *dns.Msg) { m.Rcode, m.Authoritative = dns.RcodeNameError, true },
		"zone of the name": func(m *dns.Msg) { m.Ns = []dns.RR{record("one.example. 300 IN SOA ns. admin. 1 2 3 4 60")} },
	} {
		r := newResolver(t, Options{Servers: []netip.AddrPort{serveHandler(t, oddServer(func(q, m *dns.Msg, _ bool) {
			if name := q.Question[0].Name; len(name) == len("www.one.example.") {
				m.Answer = []dns.RR{record("www.one.example. 300 IN CNAME two.example.")}
				change(m)
				return
			}
			m.Answer = []dns.RR{record("two.example. 300 IN MX 10 mx.two.example.")}
		}))}})
		if mx, _, err := r.LookupMX(t.Context(), "www.one.example"); err != nil || len(mx) != 1 {
			t.Errorf("%s: LookupMX() = %v, %v; want 1 record", name, mx, err)
		}
	}
}

// A server without EDNS0 may reject it only over TCP, or with a code other than FORMERR.
func TestEDNSRejectionIsRetriedWithoutEDNS(t *testing.T) {
	for _, code := range []int{dns.RcodeFormatError, dns.RcodeNotImplemented, dns.RcodeBadVers} {
		var usedTCP atomic.Bool
		r := newResolver(t, Options{Servers: []netip.AddrPort{serveHandler(t, oddServer(func(q, m *dns.Msg, overTCP bool) {
			if overTCP {
				usedTCP.Store(true)
			}
			switch {
			case q.IsEdns0() != nil && code > 15:
				m.SetEdns0(512, false)
				m.Rcode = code
			case q.IsEdns0() != nil && overTCP:
				m.Rcode = code
			case !overTCP:
				m.Truncated = true
			default:
				m.Answer = []dns.RR{record("two.example. 300 IN MX 10 mx.two.example.")}
			}
		}))}})
		if mx, _, err := r.LookupMX(t.Context(), "two.example"); err != nil || len(mx) != 1 || !usedTCP.Load() {
			t.Errorf("%s: LookupMX() = %v, %v, TCP use %v; want 1 record over TCP", dns.RcodeToString[code], mx, err, usedTCP.Load())
		}
	}
}

// A SERVFAIL is not bogus if the server also has no answer without validation, so the next server is tried.
func TestReferralWithoutValidationIsNotBogus(t *testing.T) {
	bad := serveHandler(t, oddServer(func(q, m *dns.Msg, _ bool) {
		if !q.CheckingDisabled {
			m.Rcode = dns.RcodeServerFailure
		}
	}))
	r := newResolver(t, Options{Servers: []netip.AddrPort{bad, serve(t, testZone())}})
	if mx, _, err := r.LookupMX(t.Context(), "two.example"); err != nil || len(mx) != 2 {
		t.Errorf("LookupMX() = %v, %v; want 2 records", mx, err)
	}
}

// A middlebox drops queries that use EDNS0.
func TestDroppedEDNSQueryIsRetriedWithoutEDNS(t *testing.T) {
	z := testZone()
	r := newResolver(t, Options{Trust: TrustNone, Timeout: 200 * time.Millisecond, Servers: []netip.AddrPort{serveHandler(t,
		dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) {
			if q.IsEdns0() == nil {
				z.ServeDNS(w, q)
			}
		}))}})
	if mx, _, err := r.LookupMX(t.Context(), "two.example"); err != nil || len(mx) != 2 {
		t.Errorf("LookupMX() = %v, %v; want 2 records", mx, err)
	}
}

// serveHandler starts a server like serve.
func serveHandler(t testing.TB, h dns.Handler) netip.AddrPort {
	t.Helper()
	packets, listener, err := testenv.ListenUDPAndTCP("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	for _, server := range []*dns.Server{{Listener: listener, Handler: h}, {PacketConn: packets, Handler: h}} {
		started, ended := make(chan struct{}), make(chan struct{})
		server.NotifyStartedFunc = func() { close(started) }
		go func() { defer close(ended); _ = server.ActivateAndServe() }()
		<-started
		t.Cleanup(func() { _ = server.Shutdown(); <-ended })
	}
	return netip.MustParseAddrPort(listener.Addr().String())
}
