package tlspolicy

import (
	"crypto/sha256"
	"crypto/sha512"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"quorumta/dns"
	"quorumta/internal/testenv"
)

var day = time.Now()

// issue returns a certificate that is valid for a month around day. change may modify it. Without an issuer it
// is self-signed.
func issue(t *testing.T, by *testenv.Cert, name string, change func(*x509.Certificate)) *testenv.Cert {
	t.Helper()
	spec := testenv.CertSpec{Issuer: by, CommonName: "test of " + name, NotBefore: day.AddDate(0, 0, -15), NotAfter: day.AddDate(0, 0, 15)}
	spec.Edit = func(c *x509.Certificate) {
		if strings.Contains(name, ".") {
			c.DNSNames = []string{name}
			c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
		} else {
			c.IsCA = true
			c.KeyUsage = x509.KeyUsageCertSign
		}
		if change != nil {
			change(c)
		}
	}
	return testenv.NewCert(t, spec)
}

// tlsa returns a record that matches the certificate.
func tlsa(usage, selector, matching uint8, c *testenv.Cert) dns.TLSA {
	data := c.Leaf.Raw
	if selector == selectKey {
		data = c.Leaf.RawSubjectPublicKeyInfo
	}
	switch matching {
	case matchSHA256:
		sum := sha256.Sum256(data)
		data = sum[:]
	case matchSHA512:
		sum := sha512.Sum512(data)
		data = sum[:]
	}
	return dns.TLSA{Usage: usage, Selector: selector, Matching: matching, Data: data}
}

// verdict verifies a chain and returns "depth N" or the result type of the failure.
func verdict(p DANEPolicy, chain ...*testenv.Cert) string {
	var presented []*x509.Certificate
	for _, c := range chain {
		presented = append(presented, c.Leaf)
	}
	m, err := p.Verify(presented, day)
	if e, ok := errors.AsType[*daneError](err); ok {
		return e.Result
	}
	return fmt.Sprint("depth ", m.Depth)
}

func TestVerify(t *testing.T) {
	root := issue(t, nil, "root", nil)
	middle := issue(t, root, "middle", nil)
	leaf := issue(t, middle, "mx.example", nil)
	other := issue(t, nil, "mx.example", nil)
	otherRoot := issue(t, nil, "other", nil)
	late := func(c *x509.Certificate) { c.NotBefore, c.NotAfter = day.AddDate(-1, 0, 0), day.AddDate(0, 0, -1) }
	expired := issue(t, middle, "mx.example", late)
	unrelated := issue(t, middle, "else.example", nil)
	wildcard := issue(t, middle, "*.example", nil)
	deep := issue(t, middle, "*.mx.example", nil)
	domain := issue(t, middle, "corp.example", nil)
	common := issue(t, middle, "mx.example", func(c *x509.Certificate) { c.DNSNames, c.Subject.CommonName = nil, "mx.example" })
	hidden := issue(t, middle, "else.example", func(c *x509.Certificate) { c.Subject.CommonName = "mx.example" })
	client := issue(t, middle, "mx.example", func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth} })
	fake := issue(t, leaf, "mx.example", nil) // signed by a certificate that is not a CA
	worse := issue(t, nil, "else.example", late)
	ee := func(c *testenv.Cert) []dns.TLSA { return []dns.TLSA{tlsa(3, 1, 1, c)} }
	ta := func(c *testenv.Cert) []dns.TLSA { return []dns.TLSA{tlsa(2, 0, 1, c)} }
	for _, test := range []struct {
		name    string
		records []dns.TLSA
		chain   []*testenv.Cert
		want    string
	}{
		{"EE key", ee(leaf), []*testenv.Cert{leaf, middle}, "depth 0"},
		{"EE certificate", []dns.TLSA{tlsa(3, 0, 2, leaf)}, []*testenv.Cert{leaf}, "depth 0"},
		{"EE in full", []dns.TLSA{tlsa(3, 0, 0, leaf)}, []*testenv.Cert{leaf}, "depth 0"},
		{"EE key in full", []dns.TLSA{tlsa(3, 1, 0, leaf)}, []*testenv.Cert{leaf}, "depth 0"},
		{"EE: neither name nor date", ee(worse), []*testenv.Cert{worse}, "depth 0"},
		{"EE: another key", ee(other), []*testenv.Cert{leaf, middle}, resultTLSAInvalid},
		{"EE is not for what stands above", ee(middle), []*testenv.Cert{leaf, middle, root}, resultTLSAInvalid},
		{"EE: one of several", append(ee(other), ee(leaf)...), []*testenv.Cert{leaf}, "depth 0"},
		{"TA of the middle", ta(middle), []*testenv.Cert{leaf, middle}, "depth 1"},
		{"TA of the root", ta(root), []*testenv.Cert{leaf, middle, root}, "depth 2"},
		{"TA by its key", []dns.TLSA{tlsa(2, 1, 2, root)}, []*testenv.Cert{leaf, middle, root}, "depth 2"},
		{"TA that is not shown", ta(root), []*testenv.Cert{leaf, middle}, resultTLSAInvalid},
		{"TA in full that is not shown", []dns.TLSA{tlsa(2, 0, 0, root)}, []*testenv.Cert{leaf, middle}, "depth -1"},
		{"TA key in full", []dns.TLSA{tlsa(2, 1, 0, root)}, []*testenv.Cert{leaf, middle}, "depth -1"},
		{"TA key in full of the issuer", []dns.TLSA{tlsa(2, 1, 0, middle)}, []*testenv.Cert{leaf}, "depth -1"},
		{"TA key in full of another", []dns.TLSA{tlsa(2, 1, 0, otherRoot)}, []*testenv.Cert{leaf, middle}, resultTLSAInvalid},
		{"TA key in full, expired", []dns.TLSA{tlsa(2, 1, 0, middle)}, []*testenv.Cert{expired}, resultExpired},
		{"TA in full of another", []dns.TLSA{tlsa(2, 0, 0, otherRoot)}, []*testenv.Cert{leaf, middle}, resultNotTrusted},
		{"TA beside the chain", ta(otherRoot), []*testenv.Cert{leaf, otherRoot}, resultNotTrusted},
		{"TA: what lies between is missing", ta(root), []*testenv.Cert{leaf, root}, resultNotTrusted},
		{"TA: expired", ta(middle), []*testenv.Cert{expired, middle}, resultExpired},
		{"TA: another name", ta(middle), []*testenv.Cert{unrelated, middle}, resultHostMismatch},
		{"TA: wildcard", ta(middle), []*testenv.Cert{wildcard, middle}, "depth 1"},
		{"TA: wildcard for what is below", ta(middle), []*testenv.Cert{deep, middle}, resultHostMismatch},
		{"TA: the next hop's name", ta(middle), []*testenv.Cert{domain, middle}, "depth 1"},
		{"TA: common name", ta(middle), []*testenv.Cert{common, middle}, "depth 1"},
		{"TA: common name beside DNS names", ta(middle), []*testenv.Cert{hidden, middle}, resultHostMismatch},
		{"TA: for clients only", ta(middle), []*testenv.Cert{client, middle}, resultNotTrusted},
		{"TA: a server as authority", ta(leaf), []*testenv.Cert{fake, leaf, middle}, resultNotTrusted},
		{"TA is not for the server's own", ta(leaf), []*testenv.Cert{leaf, middle}, resultTLSAInvalid},
		{"TA or EE", append(ta(otherRoot), ee(leaf)...), []*testenv.Cert{leaf}, "depth 0"},
		{"no certificate", ee(leaf), nil, resultTLSAInvalid},
	} {
		p := NewDANEPolicy("mx.example", 25, test.records, "corp.example")
		if got := verdict(p, test.chain...); got != test.want || p.Kind != DANEAuthenticate {
			t.Errorf("%s: got %s, want %s (%s)", test.name, got, test.want, p.Reason)
		}
	}
}

// Unusable records require TLS without authentication. One usable record requires authentication.
func TestUnusableRecordsRequireOnlyEncryption(t *testing.T) {
	leaf := issue(t, nil, "mx.example", nil)
	good := tlsa(3, 1, 1, leaf)
	with := func(change func(*dns.TLSA)) dns.TLSA {
		r := good
		change(&r)
		return r
	}
	bad := []dns.TLSA{
		with(func(r *dns.TLSA) { r.Usage = 0 }),
		with(func(r *dns.TLSA) { r.Usage = 1 }),
		with(func(r *dns.TLSA) { r.Usage = 4 }),
		with(func(r *dns.TLSA) { r.Selector = 2 }),
		with(func(r *dns.TLSA) { r.Matching = 3 }),
		with(func(r *dns.TLSA) { r.Matching = 2 }),
		with(func(r *dns.TLSA) { r.Matching = 0 }),
		with(func(r *dns.TLSA) { r.Matching, r.Selector = 0, 0 }),
		with(func(r *dns.TLSA) { r.Data = r.Data[:31] }),
		with(func(r *dns.TLSA) { r.Data = nil }),
	}
	for _, r := range bad {
		if p := NewDANEPolicy("mx.example", 25, []dns.TLSA{r}); p.Kind != DANEEncrypt || !strings.Contains(p.Reason, "(unusable: ") {
			t.Errorf("%s: kind %d, reason %s; want Encrypt and an unusable record", formatTLSA(r), p.Kind, p.Reason)
		}
	}
	if p := NewDANEPolicy("mx.example", 25, append(bad, good)); p.Kind != DANEAuthenticate || len(p.Records) != 1 {
		t.Errorf("New() has kind %d and %d records, want Authenticate and 1", p.Kind, len(p.Records))
	}
}

// Only the strongest digest for a usage and selector is used.
func TestStrongestDigestWins(t *testing.T) {
	leaf, other := issue(t, nil, "mx.example", nil), issue(t, nil, "mx.example", nil)
	for _, test := range []struct {
		name    string
		records []dns.TLSA
		want    string
	}{
		{"weaker matches", []dns.TLSA{tlsa(3, 1, 1, leaf), tlsa(3, 1, 2, other)}, resultTLSAInvalid},
		{"stronger matches", []dns.TLSA{tlsa(3, 1, 1, other), tlsa(3, 1, 2, leaf)}, "depth 0"},
		{"another selector", []dns.TLSA{tlsa(3, 1, 1, leaf), tlsa(3, 0, 2, other)}, "depth 0"},
		{"another usage", []dns.TLSA{tlsa(3, 1, 1, leaf), tlsa(2, 1, 2, other)}, "depth 0"},
		{"full data", []dns.TLSA{tlsa(3, 1, 0, leaf), tlsa(3, 1, 2, other)}, "depth 0"},
		{"an unusable one hides nothing", []dns.TLSA{tlsa(3, 1, 1, leaf), {Usage: 3, Selector: 1, Matching: 2, Data: []byte("short")}}, "depth 0"},
	} {
		if got := verdict(NewDANEPolicy("mx.example", 25, test.records), leaf); got != test.want {
			t.Errorf("%s: got %s, want %s", test.name, got, test.want)
		}
	}
}

// The policy is enforced in handshakes, including sessions resumed under another policy.
func TestConfig(t *testing.T) {
	leaf, other := issue(t, nil, "mx.example", nil), issue(t, nil, "mx.example", nil)
	server := &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{leaf.Leaf.Raw}, PrivateKey: leaf.Key}}}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	clock := func() time.Time { return day }
	base := &tls.Config{ClientSessionCache: tls.NewLRUClientSessionCache(4), Time: clock}
	shake := func(p DANEPolicy) (sni string, resumed bool, err error) {
		done := make(chan string)
		go func() {
			there, err := listener.Accept()
			if err != nil {
				done <- err.Error()
				return
			}
			defer there.Close()
			c := tls.Server(there, server)
			_ = c.Handshake()
			// The client receives the session ticket only when it reads.
			_, _ = c.Write([]byte("x"))
			done <- c.ConnectionState().ServerName
		}()
		client, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		c := tls.Client(client, p.Config(base, clock))
		if err = c.Handshake(); err == nil {
			_, _ = c.Read(make([]byte, 1))
		}
		return <-done, c.ConnectionState().DidResume, err
	}
	good, bad := NewDANEPolicy("mx.example", 25, []dns.TLSA{tlsa(3, 1, 1, leaf)}), NewDANEPolicy("mx.example", 25, []dns.TLSA{tlsa(3, 1, 1, other)})
	if sni, _, err := shake(good); err != nil || sni != "mx.example" {
		t.Errorf("handshake: SNI %q, error %v; want mx.example and success", sni, err)
	}
	if _, resumed, err := shake(good); err != nil || !resumed {
		t.Errorf("resumed %t, %v: the next case would test nothing", resumed, err)
	}
	var e *daneError
	if _, _, err := shake(bad); !errors.As(err, &e) || e.Result != resultTLSAInvalid {
		t.Errorf("got %v, want %s", err, resultTLSAInvalid)
	}
	bad.Records[0].Data = nil
	if _, _, err := shake(NewDANEPolicy("mx.example", 25, bad.Records)); err != nil {
		t.Errorf("handshake with unusable records failed: %v", err)
	}
}
