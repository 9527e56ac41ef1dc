package dns

import (
	"strings"
	"testing"

	"github.com/miekg/dns"
)

// toFQDN either rejects a name or returns one that is stable and survives the wire format.
func FuzzAbsolute(f *testing.F) {
	for _, s := range []string{"a.example", "münchen.example.", "..", "_25._tcp.mx", "[192.0.2.1]", "a\\.b", strings.Repeat("a.", 126), "xn--"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		_ = literalAddrs(s)
		name, err := toFQDN(s)
		if err != nil {
			return
		}
		if retry, err := toFQDN(name); err != nil || retry != name {
			t.Fatalf("toFQDN(%q) = %q, but a second call returns %q, %v", s, name, retry, err)
		}
		m := new(dns.Msg)
		m.SetQuestion(randomizeCase(name), dns.TypeMX)
		wire, err := m.Pack()
		if err != nil {
			t.Fatalf("packing a query for %q: %v", name, err)
		}
		back := new(dns.Msg)
		if err := back.Unpack(wire); err != nil || !strings.EqualFold(back.Question[0].Name, name) {
			t.Fatalf("%q arrives as %q, %v", name, back.Question[0].Name, err)
		}
	})
}

// unescape restores the bytes of a TXT record as they were on the wire.
func FuzzTextOctets(f *testing.F) {
	f.Add([]byte("v=STSv1; \"\\\x00\xff\\032"))
	f.Fuzz(func(t *testing.T, octets []byte) {
		octets = octets[:min(len(octets), 255)]
		size := len(octets) + 1
		wire := append([]byte{0, 0, 16, 0, 1, 0, 0, 0, 0, byte(size >> 8), byte(size), byte(len(octets))}, octets...)
		record, _, err := dns.UnpackRR(wire, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := unescape(record.(*dns.TXT).Txt[0]); got != string(octets) {
			t.Fatalf("got %q, want %q", got, octets)
		}
	})
}
