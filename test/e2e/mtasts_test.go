package e2e

import (
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/bench/harness"
	"quorumta/dns/dnstest"
	"quorumta/internal/testenv"
	"quorumta/smtp/smtptest"
)

// startSTSDomains serves domains with MTA-STS policies. domains maps each name to its mode and only permitted
// MX host. It returns the name servers, and a CA file that covers the policy hosts and the certificate file
// other.
func startSTSDomains(t *testing.T, at netip.Addr, other string, domains map[string][2]string) (*dnstest.Servers, string) {
	t.Helper()
	trusted, err := os.ReadFile(other)
	if err != nil {
		t.Fatal(err)
	}
	var presented []tls.Certificate
	for name := range domains {
		cert := testenv.SelfSignedCert(t, "mta-sts."+name+".sts.example")
		presented = append(presented, cert.TLS())
		trusted = append(trusted, cert.CertPEM...)
	}
	web := dnstest.ServeHTTPS(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		policy := domains[strings.Split(r.Host, ".")[1]]
		w.Header().Set("Content-Type", "text/plain")
		_, _ = fmt.Fprintf(w, "version: STSv1\nmode: %s\nmx: %s.sts.example\nmax_age: 86400\n", policy[0], policy[1])
	}), presented...)
	zone := ""
	for name := range domains {
		zone += fmt.Sprintf("%s MX 10 mx.%[1]s\nmx.%[1]s A %s\n_mta-sts.%[1]s TXT \"v=STSv1; id=1\"\nmta-sts.%[1]s A %[3]s\n", name, at, web)
	}
	roots := filepath.Join(t.TempDir(), "roots.pem")
	writeFile(t, roots, string(trusted))
	return dnstest.Start(t, dnstest.Zone{Name: "sts", Records: zone}), roots
}

// A real node fetches policies and sends to a Postfix that presents the wrong certificate and also accepts
// plaintext. Mail that a policy forbids is deferred until the certificate is right. A policy in testing mode
// defers nothing.
func TestMTASTS(t *testing.T) {
	wrong, itsKey := smtptest.WriteKeyPair(t, "mx.sts.example")
	right, key := smtptest.WriteKeyPair(t, "mx.enforced.sts.example")
	p := startPostfix(t, "mx.sts.example", "enforced.sts.example, testing.sts.example, elsewhere.sts.example", "", "none",
		"smtpd_tls_security_level = may", "smtpd_tls_received_header = yes", "smtpd_tls_cert_file = "+wrong, "smtpd_tls_key_file = "+itsKey)
	host := dnstest.RandomLoopback()
	servers, roots := startSTSDomains(t, host, right, map[string][2]string{
		"enforced": {"enforce", "mx.enforced"}, "testing": {"testing", "mx.testing"}, "elsewhere": {"enforce", "mx.enforced"},
	})
	shutGate(t, netip.AddrPortFrom(host, 25).String(), p.address).open.Store(true)
	t.Setenv("SSL_CERT_FILE", roots)
	c := startCluster(t, harness.ClusterOptions{Nodes: 1, Edit: func(name string, config []byte) []byte {
		return quickRetry(name, append(config, fmt.Sprintf("dns: {servers: [%s]}\n", servers.Resolver.Addr())...))
	}})
	want := map[string]string{"enforced.sts.example": "deferred", "testing.sts.example": "delivered unverified", "elsewhere.sts.example": "deferred"}
	for domain := range want {
		if err := testSubmit(c.Nodes[0].SMTP, "", "u@"+domain, "Subject: "+domain+"\r\n\r\nx\r\n"); err != nil {
			t.Fatal(err)
		}
	}
	var got map[string]string
	waitFor(t, "an outcome for each domain", func(ctx context.Context) bool {
		got = firstOutcomes(ctx, t, c)
		return len(got) >= len(want)
	})
	if !maps.Equal(got, want) {
		t.Errorf("outcomes = %v, want %v", got, want)
	}
	p.awaitIdle(t)
	if received := p.subjects(t); !maps.Equal(received, map[string]int{"testing.sts.example": 1}) {
		t.Errorf("with the wrong certificate, Postfix has %v; want only the message for the testing domain", received)
	}
	reported := must(t, "test", "address", "u@elsewhere.sts.example", "--config", c.Nodes[0].Config)
	if !strings.Contains(reported, "policy in mode enforce") {
		t.Errorf("test address does not mention the enforced policy:\n%s", reported)
	}
	p.set(t, "smtpd_tls_cert_file = "+right, "smtpd_tls_key_file = "+key)
	waitFor(t, "the deferred message to be delivered", func(context.Context) bool { return p.subjects(t)["enforced.sts.example"] > 0 })
	for _, text := range p.received(t) {
		if !strings.Contains(text, "(using TLSv1.") || strings.Contains(text, "Subject: elsewhere") {
			t.Errorf("this message was sent in violation of the policy:\n%s", text)
		}
	}
}
