package tlspolicy

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"net/smtp"
	"strings"
	"testing"
	"time"

	"quorumta/dns"
	"quorumta/dns/dnstest"
	"quorumta/internal/testenv"
	"quorumta/smtp/smtptest"
)

// exchange is an SMTP server that presents a different certificate for each SNI name.
type exchange struct {
	port  uint16
	hosts map[string]tls.Certificate
}

func newExchange(t *testing.T) *exchange {
	t.Helper()
	e := &exchange{hosts: map[string]tls.Certificate{}}
	hop := &smtptest.NextHop{Domain: "exchange.example"}
	hop.TLS = &tls.Config{GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		c, ok := e.hosts[hello.ServerName]
		if !ok {
			c = e.hosts["other"]
		}
		return &c, nil
	}}
	e.port = netip.MustParseAddrPort(hop.Start(t)).Port()
	return e
}

// setChain sets the certificate chain that host presents.
func (e *exchange) setChain(host string, chain ...*testenv.Cert) {
	c := tls.Certificate{PrivateKey: chain[0].Key}
	for _, link := range chain {
		c.Certificate = append(c.Certificate, link.Leaf.Raw)
	}
	e.hosts[host] = c
}

// tlsaLines returns the zone file lines for a host's TLSA records.
func (e *exchange) tlsaLines(host string, records ...dns.TLSA) string {
	text := ""
	for _, r := range records {
		text += fmt.Sprintf("_%d._tcp.%s TLSA %d %d %d %s\n", e.port, host, r.Usage, r.Selector, r.Matching, hex.EncodeToString(r.Data))
	}
	return text
}

// scene is a set of test domains, each named after the DANE setup of its mail host.
type scene struct {
	*exchange
	zone string
	root *testenv.Cert
	leaf *testenv.Cert // belongs to no test host
}

// domain adds NAME.good.example, whose mail host mx.NAME presents chain.
func (s *scene) domain(name string, chain []*testenv.Cert, records ...dns.TLSA) {
	s.zone += name + " MX 10 mx." + name + "\n" + "mx." + name + " A 127.0.0.1\n" + s.tlsaLines("mx."+name, records...)
	s.setChain("mx."+name+".good.example", chain...)
}

func (s *scene) cert(t *testing.T, host string, change func(*x509.Certificate)) []*testenv.Cert {
	return []*testenv.Cert{issue(t, s.root, host+".good.example", change), s.root}
}

func build(t *testing.T) (*scene, []dnstest.Zone) {
	t.Helper()
	s := &scene{exchange: newExchange(t), root: issue(t, nil, "root", nil)}
	s.leaf = issue(t, nil, "nobody.example", nil)
	s.setChain("other", s.leaf)
	late := func(c *x509.Certificate) { c.NotBefore, c.NotAfter = day.AddDate(-1, 0, 0), day.AddDate(0, 0, -1) }
	plain := func(name string, records ...dns.TLSA) []*testenv.Cert {
		chain := s.cert(t, "mx."+name, nil)
		s.domain(name, chain, records...)
		return chain
	}
	for name, matching := range map[string]uint8{"ee256": matchSHA256, "ee512": matchSHA512, "eefull": matchFull} {
		chain := s.cert(t, "mx."+name, late) // dates do not count
		s.domain(name, chain, tlsa(3, 1, matching, chain[0]))
		chain = s.cert(t, "else", nil) // nor do names
		s.domain("c"+name, chain, tlsa(3, 0, matching, chain[0]))
	}
	plain("bad", tlsa(3, 1, 1, s.leaf))
	plain("ta", tlsa(2, 0, 1, s.root))
	plain("takey", tlsa(2, 1, 2, s.root))
	s.domain("tafull", s.cert(t, "mx.tafull", nil)[:1], tlsa(2, 0, 0, s.root))
	s.domain("tafullkey", s.cert(t, "mx.tafullkey", nil)[:1], tlsa(2, 1, 0, s.root))
	s.domain("tahidden", s.cert(t, "mx.tahidden", nil)[:1], tlsa(2, 0, 1, s.root))
	s.domain("talate", s.cert(t, "mx.talate", late), tlsa(2, 0, 1, s.root))
	s.domain("taname", s.cert(t, "else", nil), tlsa(2, 0, 1, s.root))
	s.domain("tadomain", s.cert(t, "tadomain", nil), tlsa(2, 0, 1, s.root))
	s.domain("tawild", s.cert(t, "*.tawild", nil), tlsa(2, 0, 1, s.root))
	s.domain("taself", s.cert(t, "mx.taself", nil)[:1], tlsa(2, 0, 1, s.leaf))
	plain("tawrong", tlsa(2, 0, 1, s.leaf))
	plain("pkix", tlsa(1, 0, 1, s.leaf), tlsa(0, 0, 1, s.leaf))
	plain("short", dns.TLSA{Usage: 3, Selector: 1, Matching: 1, Data: []byte{1, 2}})
	agile := s.cert(t, "mx.agile", nil)
	s.domain("agile", agile, tlsa(3, 1, 1, agile[0]), tlsa(3, 1, 2, s.leaf))
	either := s.cert(t, "mx.either", nil)
	s.domain("either", either, tlsa(2, 0, 1, s.leaf), tlsa(3, 1, 1, either[0]), tlsa(1, 1, 1, s.leaf))
	plain("none")
	// TLSA records that are bogus or insecure.
	plain("forged")
	s.zone += fmt.Sprintf("_%d._tcp.mx.forged CNAME x.expired.example.\n", s.port)
	plain("away")
	s.zone += fmt.Sprintf("_%d._tcp.mx.away CNAME tlsa.plain.example.\n", s.port)
	// Hosts that are CNAMEs for a host with records, one without, and one in an unsigned zone.
	target := plain("target")
	s.zone += s.tlsaLines("mx.target", tlsa(3, 1, 1, target[0]))
	s.zone += "alias MX 10 mx.alias\nmx.alias CNAME mx.target\n" + s.tlsaLines("mx.alias", tlsa(3, 1, 1, s.leaf))
	s.zone += "own MX 10 mx.own\nmx.own CNAME mx.none\n" + s.tlsaLines("mx.own", tlsa(3, 1, 1, s.leaf))
	s.zone += "half MX 10 mx.half\nmx.half CNAME mx.plain.example.\n" + s.tlsaLines("mx.half", tlsa(3, 1, 1, s.leaf))
	s.zone += "alone A 127.0.0.1\n" + s.tlsaLines("alone", tlsa(3, 1, 1, s.leaf)) // no MX
	s.zone += "null MX 0 .\n"
	s.zone += "outside MX 10 mx.plain.example.\nrotten MX 10 mx.expired.example.\n"
	mail := "@ MX 10 mx\nmx A 127.0.0.1\n" + s.tlsaLines("mx", tlsa(3, 1, 1, s.root)) +
		fmt.Sprintf("tlsa TLSA 3 1 1 %064d\ninward MX 10 mx.ta.good.example.\n", 0)
	return s, []dnstest.Zone{
		{Name: "good", Records: s.zone},
		{Name: "plain", State: dnstest.Unsigned, Records: mail},
		{Name: "expired", State: dnstest.Expired, Records: mail},
		{Name: "broken", State: dnstest.Broken, Records: mail},
	}
}

// Compares our DANE results with those of Postfix, using real validating name servers.
func TestResultsMatchPostfix(t *testing.T) {
	testenv.RequireProgram(t, "postfix", "posttls-finger")
	s, zones := build(t)
	servers := dnstest.Start(t, zones...)
	settings, err := dns.LoadSettings(dns.Options{Servers: []netip.AddrPort{servers.Resolver}})
	if err != nil {
		t.Fatal(err)
	}
	resolver, err := dns.New(settings, 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer resolver.Close()
	for _, test := range []struct{ domain, want string }{
		{"ee256.good.example", "verified"},
		{"ee512.good.example", "verified"},
		{"eefull.good.example", "verified"},
		{"cee256.good.example", "verified"},
		{"cee512.good.example", "verified"},
		{"ceefull.good.example", "verified"},
		{"bad.good.example", "refused: tlsa-invalid"},
		{"ta.good.example", "verified"},
		{"takey.good.example", "verified"},
		{"tafull.good.example", "verified"},
		{"tafullkey.good.example", "verified"},
		{"tahidden.good.example", "refused: tlsa-invalid"},
		{"talate.good.example", "refused: certificate-expired"},
		{"taname.good.example", "refused: certificate-host-mismatch"},
		{"tadomain.good.example", "verified"},
		{"tawild.good.example", "verified"},
		{"taself.good.example", "refused: tlsa-invalid"},
		{"tawrong.good.example", "refused: tlsa-invalid"},
		{"pkix.good.example", "encrypted"},
		{"short.good.example", "encrypted"},
		{"agile.good.example", "refused: tlsa-invalid"},
		{"either.good.example", "verified"},
		{"none.good.example", "none"},
		{"forged.good.example", "deferred"},
		{"away.good.example", "none"},
		{"alias.good.example", "verified"},
		{"own.good.example", "verified"},
		{"half.good.example", "verified"},
		{"alone.good.example", "verified"},
		{"outside.good.example", "none"},
		{"rotten.good.example", "deferred"},
		{"plain.example", "none"},
		{"inward.plain.example", "none"},
		{"expired.example", "deferred"},
		{"broken.example", "deferred"},
	} {
		t.Run(test.domain, func(t *testing.T) {
			ours := s.ours(t, resolver, test.domain)
			theirs := s.postfix(t, servers, test.domain)
			if ours != test.want {
				t.Errorf("got %s, want %s", ours, test.want)
			}
			if class, _, _ := strings.Cut(ours, ":"); class != theirs {
				t.Errorf("ours %s, Postfix's %s", class, theirs)
			}
		})
	}
}

// ours returns this package's result for the domain's mail host.
func (s *scene) ours(t *testing.T, r *dns.Resolver, domain string) string {
	t.Helper()
	hop := daneHop{Host: domain, Port: s.port}
	mx, origin, err := r.LookupMX(t.Context(), domain)
	switch {
	case err == nil && !origin.Secure:
		return "none"
	case err == nil:
		hop.Host, hop.Names = mx[0].Host, []string{domain, origin.Name}
	case !errors.Is(err, dns.ErrNoData):
		return "deferred"
	}
	p, err := findDANEPolicy(t.Context(), r, hop)
	switch {
	case err != nil:
		return "deferred"
	case p.Kind == DANENone:
		return "none"
	}
	client, err := smtp.Dial(fmt.Sprintf("127.0.0.1:%d", s.port))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	err = client.StartTLS(p.Config(nil, time.Now))
	var e *daneError
	switch {
	case errors.As(err, &e):
		return "refused: " + e.Result
	case err != nil:
		return err.Error()
	case p.Kind == DANEEncrypt:
		return "encrypted"
	}
	return "verified"
}

// postfix returns the result of posttls-finger for the domain.
func (s *scene) postfix(t *testing.T, servers *dnstest.Servers, domain string) string {
	t.Helper()
	cmd := servers.Command(t.Context(), t, "posttls-finger", "-c", "-l", "dane", "-L", "verbose", fmt.Sprintf("%s:%d", domain, s.port))
	out, _ := cmd.CombinedOutput() // its status says nothing of DANE
	for _, sign := range []struct{ text, meaning string }{
		{"MX RRset insecure", "none"}, // Postfix verifies then, too, and calls it trusted at most
		{"Matched DANE", "verified"},
		{": server certificate verification failed", "refused"},
		{": CA certificate verification failed", "refused"},
		{"TLSA lookup error", "deferred"},
		{"address lookup failed", "deferred"},
		{"unsupported TLSA certificate usage", "encrypted"},
		{"all TLSA records unusable", "encrypted"},
		{": setting up TLS connection", "none"},
	} {
		if strings.Contains(string(out), sign.text) {
			return sign.meaning
		}
	}
	t.Errorf("unrecognized output from posttls-finger:\n%s", out)
	return ""
}
