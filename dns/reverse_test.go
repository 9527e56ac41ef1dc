package dns

import (
	"context"
	"errors"
	"net/netip"
	"testing"
	"time"

	"github.com/miekg/dns"
)

func reverseZone() *remote {
	z := testZone()
	z.rcodes["4.100.51.198.in-addr.arpa."] = dns.RcodeServerFailure
	for _, text := range []string{
		"1.100.51.198.in-addr.arpa. 300 IN PTR App1.corp.example.",
		"2.100.51.198.in-addr.arpa. 300 IN PTR app1.corp.example.", // not forward-confirmed
		"3.100.51.198.in-addr.arpa. 300 IN PTR nowhere.example.",
		"3.100.51.198.in-addr.arpa. 300 IN PTR second.corp.example.",
		"5.100.51.198.in-addr.arpa. 300 IN PTR broken.example.",
		"6.100.51.198.in-addr.arpa. 300 IN PTR broken.example.",
		"6.100.51.198.in-addr.arpa. 300 IN PTR six.corp.example.",
		"7.100.51.198.in-addr.arpa. 300 IN CNAME 7.0-15.100.51.198.in-addr.arpa.", // RFC 2317
		"7.0-15.100.51.198.in-addr.arpa. 300 IN PTR seven.corp.example.",
		"1.0.0.127.in-addr.arpa. 300 IN PTR localhost.",
		"1.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.8.b.d.0.1.0.0.2.ip6.arpa. 300 IN PTR app6.corp.example.",
		"app1.corp.example. 300 IN A 198.51.100.1",
		"second.corp.example. 300 IN A 198.51.100.3",
		"six.corp.example. 300 IN A 198.51.100.6",
		"seven.corp.example. 300 IN A 198.51.100.7",
		"app6.corp.example. 300 IN AAAA 2001:db8::1",
	} {
		z.records = append(z.records, record(text))
	}
	return z
}

// Only a forward-confirmed name counts. A DNS failure is an error, not a missing name.
func TestLookupAddr(t *testing.T) {
	r := newResolver(t, Options{Servers: []netip.AddrPort{serve(t, reverseZone())}})
	for addr, want := range map[string]string{
		"198.51.100.1": "app1.corp.example", "::ffff:198.51.100.1": "app1.corp.example", "198.51.100.2": "", "198.51.100.3": "second.corp.example",
		"198.51.100.4": "unknown", "198.51.100.5": "unknown", "198.51.100.6": "six.corp.example", "198.51.100.7": "seven.corp.example",
		"198.51.100.99": "", "127.0.0.1": "localhost", "2001:db8::1": "app6.corp.example", "2001:db8::2": "",
	} {
		got, err := r.LookupAddr(t.Context(), netip.MustParseAddr(addr))
		if errors.Is(err, ErrTemporary) {
			got = "unknown"
		} else if err != nil {
			t.Errorf("LookupAddr(%s) failed: %v", addr, err)
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", addr, got, want)
		}
	}
	if got, err := r.LookupAddr(t.Context(), netip.Addr{}); got != "" || err != nil {
		t.Errorf("LookupAddr(zero Addr) = %q, %v; want no name and no error", got, err)
	}
}

// Clients with unresponsive name servers do not delay lookups for outbound mail.
func TestClientLookupsDoNotDelayOutboundLookups(t *testing.T) {
	z := reverseZone()
	z.mute = dns.TypePTR
	r := newResolver(t, Options{Servers: []netip.AddrPort{serve(t, z)}, Timeout: time.Minute})
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	done := make(chan error)
	const clients = maxFlights + 10
	for i := range clients {
		go func() {
			_, err := r.LookupAddr(ctx, netip.AddrFrom4([4]byte{203, 0, byte(i >> 8), byte(i)}))
			done <- err
		}()
	}
	for range clients {
		if err := <-done; !errors.Is(err, ErrTemporary) {
			t.Errorf("LookupAddr() error = %v, want ErrTemporary", err)
		}
	}
	start := time.Now()
	if mx, _, err := r.LookupMX(t.Context(), "two.example"); err != nil || len(mx) != 2 || time.Since(start) > 20*time.Second {
		t.Errorf("LookupMX() = %v, %v after %v; want 2 records without delay", mx, err, time.Since(start))
	}
}
