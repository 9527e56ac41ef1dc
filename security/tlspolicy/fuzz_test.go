package tlspolicy

import (
	"crypto/x509"
	"testing"
	"time"

	"quorumta/dns"
)

// An arbitrary record is classified consistently and never matches a fresh certificate.
func FuzzVerify(f *testing.F) {
	f.Add(uint8(3), uint8(1), uint8(1), make([]byte, 32))
	f.Add(uint8(2), uint8(0), uint8(0), []byte{0x30, 0x82})
	f.Add(uint8(2), uint8(1), uint8(0), []byte{0x30, 0x59})
	f.Fuzz(func(t *testing.T, usage, selector, matching uint8, data []byte) {
		root := issue(t, nil, "root", nil)
		leaf := issue(t, root, "mx.example", nil)
		p := NewDANEPolicy("mx.example", 25, []dns.TLSA{{Usage: usage, Selector: selector, Matching: matching, Data: data}})
		if (p.Kind == DANEAuthenticate) != (len(p.Records) == 1) || p.Reason == "" {
			t.Fatalf("New() = %+v, want a reason and a kind consistent with its records", p)
		}
		if m, err := p.Verify([]*x509.Certificate{leaf.Leaf, root.Leaf}, time.Now()); err == nil {
			t.Fatalf("%s, although the certificates were just generated", m)
		}
	})
}
