package e2e

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"quorumta/bench/harness"
	"quorumta/dns/dnstest"
	"quorumta/internal/testenv"
	"quorumta/smtp/smtptest"
)

// exchanger is a mail server on port 25 that records for each recipient whether TLS was used.
type exchanger struct {
	mu  sync.Mutex
	got map[string]bool
}

// recordRecipient records at RCPT, because even an address must not reach a host that DANE forbids.
func (e *exchanger) recordRecipient(m smtptest.Message, to string) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.got[to] = m.TLS
	return nil
}

// listen25 accepts mail on port 25 of addr until the test ends.
func (e *exchanger) listen25(t *testing.T, addr netip.Addr, config *tls.Config) {
	t.Helper()
	listener, err := net.Listen("tcp", netip.AddrPortFrom(addr, 25).String())
	if err != nil {
		t.Fatal(err)
	}
	server := &smtptest.NextHop{TLS: config, OnRcpt: e.recordRecipient}
	server.Serve(t, listener)
}

// startDANEZones serves test domains, each named after what is right or wrong with its DANE setup.
func startDANEZones(t *testing.T, e *exchanger) *dnstest.Servers {
	t.Helper()
	testenv.RequireRoot(t, "MX records lead to port 25")
	secret, clear := dnstest.RandomLoopback(), dnstest.RandomLoopback()
	cert := testenv.NewCert(t, testenv.CertSpec{NotAfter: time.Now().Add(-time.Hour)}) // DANE-EE ignores names and expiry
	digest := fmt.Sprintf("%x", sha256.Sum256(cert.Leaf.RawSubjectPublicKeyInfo))
	e.listen25(t, secret, cert.Config())
	e.listen25(t, clear, nil)
	right, wrong := "TLSA 3 1 1 "+digest, "TLSA 3 1 1 "+strings.Repeat("0", 64)
	unusable := "TLSA 1 1 1 " + digest
	domain := func(name string, addr netip.Addr, tlsa string) string {
		text := fmt.Sprintf("%s MX 10 mx.%[1]s\nmx.%[1]s A %s\n", name, addr)
		if tlsa != "" {
			text += fmt.Sprintf("_25._tcp.mx.%s %s\n", name, tlsa)
		}
		return text
	}
	mail := "@ MX 10 mx\nmx A " + secret.String() + "\n_25._tcp.mx " + wrong + "\n"
	return dnstest.Start(t,
		dnstest.Zone{Name: "good", Records: domain("right", secret, right) + domain("wrong", secret, wrong) +
			domain("clear", clear, right) + domain("forged", secret, "CNAME _25._tcp.mx.expired.example.") +
			domain("unusable", secret, unusable) + domain("unusableclear", clear, unusable) +
			domain("none", clear, "") + domain("away", clear, "CNAME _25._tcp.mx.plain.example.") +
			"alias MX 10 mx.alias\nmx.alias CNAME mx.right\nrotten MX 10 mx.expired.example.\nnull MX 0 .\n"},
		dnstest.Zone{Name: "plain", State: dnstest.Unsigned, Records: mail},
		dnstest.Zone{Name: "expired", State: dnstest.Expired, Records: mail},
		dnstest.Zone{Name: "broken", State: dnstest.Broken, Records: mail},
	)
}

// A real node sends to domains in signed zones. Mail that DANE forbids is deferred, and none of it is sent in
// plaintext.
func TestDANE(t *testing.T) {
	t.Parallel()
	e := &exchanger{got: map[string]bool{}}
	servers := startDANEZones(t, e)
	c := startCluster(t, harness.ClusterOptions{Nodes: 1, Edit: func(_ string, config []byte) []byte {
		return append(config, fmt.Sprintf("dns: {servers: [%s]}\n", servers.Resolver.Addr())...)
	}})
	want := map[string]string{
		"right.good.example": "delivered dane", "alias.good.example": "delivered dane", "unusable.good.example": "delivered unverified",
		"none.good.example": "delivered", "away.good.example": "delivered", "plain.example": "delivered unverified",
		"wrong.good.example": "deferred", "clear.good.example": "deferred", "forged.good.example": "deferred",
		"unusableclear.good.example": "deferred", "rotten.good.example": "deferred",
		"expired.example": "deferred", "broken.example": "deferred",
		"null.good.example": "failed",
	}
	secret := map[string]bool{
		"u@right.good.example": true, "u@alias.good.example": true, "u@unusable.good.example": true,
		"u@none.good.example": false, "u@away.good.example": false, "u@plain.example": true,
	}
	for domain := range want {
		if err := testSubmit(c.Nodes[0].SMTP, "", "u@"+domain, "Subject: x\r\n\r\nx\r\n"); err != nil {
			t.Fatal(err)
		}
	}
	got := map[string]string{}
	waitFor(t, "an outcome for each domain", func(ctx context.Context) bool {
		got = firstOutcomes(ctx, t, c) // includes the DSN for the failed message
		for domain := range want {
			if got[domain] == "" {
				return false
			}
		}
		return true
	})
	for _, domain := range slices.Sorted(maps.Keys(want)) {
		if got[domain] != want[domain] {
			t.Errorf("outcome for %s = %s, want %s", domain, got[domain], want[domain])
		}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if !maps.Equal(e.got, secret) {
		t.Errorf("TLS use by recipient = %v, want %v", e.got, secret)
	}
}

// firstOutcomes returns the first delivery outcome in the history for each recipient domain. For TLS
// deliveries, it appends how the host was verified.
func firstOutcomes(ctx context.Context, t *testing.T, c *harness.Cluster) map[string]string {
	t.Helper()
	lines, err := c.Events(ctx)
	if err != nil {
		t.Fatal(err)
	}
	out := map[string]string{}
	for line := range bytes.Lines(lines) {
		var event struct {
			Event     string
			Recipient string
			TLS       string
		}
		if err := json.Unmarshal(line, &event); err != nil {
			t.Fatal(err)
		}
		_, domain, _ := strings.Cut(event.Recipient, "@")
		if out[domain] != "" {
			continue
		}
		switch event.Event {
		case "delivered":
			words := strings.Fields(event.TLS) // the last one is how the host was verified
			out[domain] = strings.Join(append([]string{"delivered"}, words[max(len(words)-1, 0):]...), " ")
		case "deferred", "failed":
			out[domain] = event.Event
		}
	}
	return out
}
