package dns

import (
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/miekg/dns"
)

// A server that does not preserve the case of the name is queried over TCP, where spoofing is impractical.
func TestCaseMismatchFallsBackToTCP(t *testing.T) {
	z := testZone()
	z.changeCase = strings.ToLower
	r := newResolver(t, Options{Servers: []netip.AddrPort{serve(t, z)}})
	name := strings.Repeat("abcdefgh.", 8) + "two.example" // stays all lowercase with probability 2^-74
	if _, _, err := r.LookupMX(t.Context(), name); !errors.Is(err, ErrNotFound) || z.tcp.Load() != 1 {
		t.Errorf("LookupMX() error = %v with %d TCP queries, want ErrNotFound and 1", err, z.tcp.Load())
	}
}

// A server that changes the case and has no TCP still works, and is then queried only once per lookup.
func TestCaseMismatchWithoutTCP(t *testing.T) {
	for _, change := range []func(string) string{strings.ToLower, strings.ToUpper} {
		z := testZone()
		z.brokenTCP, z.changeCase = true, change
		r := newResolver(t, Options{Servers: []netip.AddrPort{serve(t, z)}})
		for _, letters := range []string{"abcdefgh.", "ijklmnop."} {
			z.queries.Store(0)
			if _, _, err := r.LookupMX(t.Context(), strings.Repeat(letters, 8)+"two.example"); !errors.Is(err, ErrNotFound) {
				t.Fatalf("LookupMX() error = %v, want ErrNotFound", err)
			}
		}
		if n := z.queries.Load(); n != 1 {
			t.Errorf("the second lookup took %d queries, want 1", n)
		}
		if mx, _, err := r.LookupMX(t.Context(), "two.example"); err != nil || len(mx) != 2 {
			t.Errorf("LookupMX() = %v, %v; want two hosts", mx, err)
		}
	}
}

// Responses that do not match the query are ignored until a matching one arrives.
func TestMismatchedResponsesAreIgnored(t *testing.T) {
	packets, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := &dns.Server{PacketConn: packets, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) {
		say := func(change func(*dns.Msg)) {
			m := new(dns.Msg)
			m.SetReply(q)
			m.Answer = []dns.RR{record("two.example. 300 IN MX 10 evil.example.")}
			change(m)
			_ = w.WriteMsg(m)
		}
		say(func(m *dns.Msg) { m.Id++ })
		say(func(m *dns.Msg) { m.Response = false })
		say(func(m *dns.Msg) { m.Question[0].Name = "one.example." })
		say(func(m *dns.Msg) { m.Question[0].Qtype = dns.TypeA })
		say(func(m *dns.Msg) { m.Question = nil })
		say(func(m *dns.Msg) { m.Opcode = dns.OpcodeNotify })
		say(func(m *dns.Msg) { m.Answer = []dns.RR{record("two.example. 300 IN MX 10 good.example.")} })
	})}
	started, ended := make(chan struct{}), make(chan struct{})
	server.NotifyStartedFunc = func() { close(started) }
	go func() { defer close(ended); _ = server.ActivateAndServe() }()
	<-started
	t.Cleanup(func() { _ = server.Shutdown(); <-ended })
	r := newResolver(t, Options{Servers: []netip.AddrPort{netip.MustParseAddrPort(packets.LocalAddr().String())}})
	if mx, _, err := r.LookupMX(t.Context(), "two.example"); err != nil || len(mx) != 1 || mx[0].Host != "good.example" {
		t.Errorf("LookupMX() = %v, %v; want only good.example", mx, err)
	}
}
