package authresults

import (
	"bufio"
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"quorumta/dns"
	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/security/dkim"
	"quorumta/security/dkim/dkimtest"
)

func TestMain(m *testing.M) { dkimtest.Main(m) }

const records = `
corp.example. TXT "v=spf1 ip4:192.0.2.1 -all"
_dmarc.corp.example. TXT "v=DMARC1; p=reject"
shop.example. TXT "v=spf1 ip4:192.0.2.1 -all"
_dmarc.shop.example. TXT "v=DMARC1; p=none"
helo.example. TXT "v=spf1 ip4:192.0.2.1 -all"
xn--mnchen-3ya.example. TXT "v=spf1 ip4:192.0.2.1 -all"
`

// signer has a key at a domain, under the selector s.
type signer struct {
	dkim.Signature
	record string
}

func newSigner(t testing.TB, domain string) *signer {
	t.Helper()
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, _ := x509.MarshalPKCS8PrivateKey(private)
	key, err := dkim.ParseKey(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
	if err != nil {
		t.Fatal(err)
	}
	return &signer{
		dkim.Signature{
			Domain: domain, Selector: "s", Key: key, Canon: dkim.CanonPair{Header: dkim.Relaxed, Body: dkim.Simple}, Oversign: []string{"From", "Subject"},
		},
		dkimtest.TXT("s._domainkey."+domain, "v=DKIM1; k=ed25519; p="+base64.StdEncoding.EncodeToString(public)),
	}
}

// sign puts a signature before a message.
func (s *signer) sign(t testing.TB, message string) string {
	t.Helper()
	r := bufio.NewReader(strings.NewReader(message))
	h, err := header.Read(r, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	body := dkim.NewBodyHasher(s.Canon.Body)
	_, _ = io.Copy(body, r)
	field, err := s.Field(h, body.Sum(), time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return string(field) + message
}

func newChecker(t testing.TB, signers ...*signer) *Checker {
	t.Helper()
	all := records
	for _, s := range signers {
		all += s.record
	}
	return New(Options{Resolver: dkimtest.Resolver(t, all), Hostname: "mx.example.org"})
}

func address(t testing.TB, s string) mail.Address {
	t.Helper()
	a, err := mail.ParseAddress(s)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

var client = netip.MustParseAddr("192.0.2.1")

const testMessage = "From: Ann <ann@corp.example>\r\nTo: b@example.org\r\nSubject: hello\r\n\r\nHello.\r\n"

func TestSPF(t *testing.T) {
	c := newChecker(t)
	for _, q := range []struct{ ip, sender, result, domain string }{
		{"192.0.2.1", "ann@corp.example", Pass, "corp.example"}, {"192.0.2.2", "ann@corp.example", Fail, "corp.example"},
		{"192.0.2.1", "", Pass, "helo.example"}, {"192.0.2.1", "ann@nowhere.example", None, "nowhere.example"},
		{"192.0.2.1", "ann@münchen.example", Pass, "xn--mnchen-3ya.example"}, {"192.0.2.1", "ann@[192.0.2.1]", None, "[192.0.2.1]"},
		{"192.0.2.1", "ann@broken.example", TempError, "broken.example"},
	} {
		got := c.CheckSPF(t.Context(), netip.MustParseAddr(q.ip), "helo.example", address(t, q.sender))
		if got.Result != q.result || got.Domain != q.domain || got.Helo != (q.sender == "") {
			t.Errorf("SPF(%s, %s) = %+v, want %s for %s", q.ip, q.sender, got, q.result, q.domain)
		}
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if got := c.CheckSPF(ended, client, "helo.example", address(t, "ann@shop.example")); got.Result != TempError {
		t.Errorf("SPF() with a canceled context = %+v, want temperror", got)
	}
}

// evaluate runs all checks on a message from the test client with the given sender.
func (c *Checker) evaluate(t testing.TB, sender, content string) *Results {
	t.Helper()
	spf := c.CheckSPF(t.Context(), client, "helo.example", address(t, sender))
	r, err := c.CheckMessage(t.Context(), iotest.DataErrReader(iotest.OneByteReader(strings.NewReader(content))), spf)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestMessage(t *testing.T) {
	corp, lists, away := newSigner(t, "corp.example"), newSigner(t, "lists.example"), newSigner(t, "corp.example")
	away.Selector = "broken"
	away.record = ""
	c := newChecker(t, corp, lists)
	signed := lists.sign(t, corp.sign(t, testMessage))
	for name, q := range map[string]struct {
		sender, content string
		dkim            string // results, from the top
		dmarc, policy   string
	}{
		"signed by both":    {"ann@lists.example", signed, "pass pass", Pass, "reject"},
		"changed":           {"ann@lists.example", strings.Replace(signed, "Hello.", "Buy!", 1), "fail fail", Fail, "reject"},
		"by its network":    {"ann@corp.example", testMessage, "", Pass, "reject"},
		"by nobody":         {"ann@shop.example", testMessage, "", Fail, "reject"},
		"by another":        {"ann@shop.example", lists.sign(t, testMessage), "pass", Fail, "reject"},
		"whose key is away": {"ann@shop.example", away.sign(t, testMessage), "temperror", TempError, "reject"},
		"no author":         {"ann@corp.example", strings.Replace(testMessage, "From:", "X:", 1), "", PermError, ""},
		"author unreadable": {"ann@corp.example", strings.Replace(testMessage, "ann@corp.example", "ann@", 1), "", Fail, ""},
		"dot behind":        {"ann@corp.example", strings.Replace(testMessage, "ann@corp.example", "ann@corp.example.", 1), "", Pass, "reject"},
		"many authors": {
			"ann@corp.example", strings.Replace(testMessage, "From: ", "From: a@a.test, a@b.test, a@c.test, a@d.test, a@e.test, ", 1), "", Fail, "",
		},
		"hidden author":      {"ann@shop.example", strings.Replace(testMessage, "From: Ann <ann@", "From: a@, Ann <ann,x@", 1), "", Fail, "reject"},
		"no address":         {"ann@corp.example", strings.Replace(testMessage, "<ann@corp.example>", "", 1), "", PermError, ""},
		"two authors":        {"ann@corp.example", strings.Replace(testMessage, "From: ", "From: bob@shop.example, ", 1), "", Fail, "none"},
		"two fields":         {"ann@corp.example", "From: ann@corp.example\r\n" + testMessage, "", PermError, "reject"},
		"a second one of us": {"ann@shop.example", "From: bob@shop.example\r\n" + testMessage, "", Fail, "reject"},
		"no policy":          {"ann@corp.example", strings.Replace(testMessage, "corp.example", "nowhere.example", 1), "", None, ""},
	} {
		r := c.evaluate(t, q.sender, q.content)
		var results []string
		for _, s := range r.DKIM {
			results = append(results, s.Result)
		}
		if got := strings.Join(results, " "); got != q.dkim || r.DMARC.Result != q.dmarc || r.DMARC.Policy != q.policy || r.ARC.Result != None {
			t.Errorf("%s: DKIM %q, DMARC %+v, ARC %+v; want %q, %s with policy %q, none", name, got, r.DMARC, r.ARC, q.dkim, q.dmarc, q.policy)
		}
	}
	if got := fmt.Sprint(c.evaluate(t, "", signed+signed).DKIMDomains()); got != "[]" {
		t.Errorf("Domains() of a modified message = %s, want none", got)
	}
	if got := fmt.Sprint(c.evaluate(t, "", signed).DKIMDomains()); got != "[lists.example corp.example]" {
		t.Errorf("Domains() = %s, want [lists.example corp.example]", got)
	}
}

func TestSignaturesAreBounded(t *testing.T) {
	c := newChecker(t)
	r := c.evaluate(t, "", strings.Repeat("DKIM-Signature: v=1\r\n", 100)+testMessage)
	if len(r.DKIM) != maxSignatures || r.DKIM[0].Result != PermError {
		t.Errorf("got %d DKIM results, want maxSignatures permerrors: %+v", len(r.DKIM), r.DKIM)
	}
}

func TestBadContent(t *testing.T) {
	corp := newSigner(t, "corp.example")
	c := newChecker(t, corp)
	lost := errors.New("lost")
	content := corp.sign(t, testMessage)
	_, err := c.CheckMessage(t.Context(), io.MultiReader(strings.NewReader(content[:len(content)-3]), iotest.ErrReader(lost)), SPF{})
	if !errors.Is(err, lost) {
		t.Errorf("Message() error = %v, want the read error", err)
	}
	_, err = c.CheckMessage(t.Context(), strings.NewReader("X: "+strings.Repeat("x", maxHeaderBytes)), SPF{})
	if !errors.Is(err, header.ErrTooLong) {
		t.Errorf("Message() error = %v, want header.ErrTooLong", err)
	}
	for _, content := range []string{"", "\r\n", "x", "From: a@corp.example"} {
		if _, err := c.CheckMessage(t.Context(), strings.NewReader(content), SPF{}); err != nil {
			t.Errorf("Message(%q) failed: %v", content, err)
		}
	}
}

func TestChain(t *testing.T) {
	relay := newSigner(t, "relay.example")
	c := newChecker(t, relay)
	r := bufio.NewReader(strings.NewReader(testMessage))
	h, _ := header.Read(r, 1<<20)
	body := dkim.NewBodyHasher(relay.Canon.Body)
	_, _ = io.Copy(body, r)
	chain := dkim.ReadChain(h)
	set, err := chain.Seal(h, dkim.ChainNone, body.Sum(), "relay.example", nil, relay.Signature, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	sealed := string(bytes.TrimSuffix(set.Bytes(), []byte("\r\n"))) + testMessage
	if got := c.evaluate(t, "", sealed).ARC; got != (ARC{Result: Pass, Domain: "relay.example"}) {
		t.Errorf("ARC = %+v, want pass by relay.example", got)
	}
	changed := c.evaluate(t, "", strings.Replace(sealed, "Hello", "Hullo", 1))
	if changed.ARC.Result != Fail || changed.ARC.Reason == "" || !strings.Contains(changed.Field(), "\tarc=fail reason=\"") {
		t.Errorf("ARC of a modified message = %+v, want fail with a reason in: %s", changed.ARC, changed.Field())
	}
	away := strings.NewReplacer("s=s;", "s=broken;").Replace(sealed)
	if got := c.evaluate(t, "", away).ARC; got.Result != TempError {
		t.Errorf("ARC with a failing key lookup = %+v, want temperror", got)
	}
}

// One domain's unresponsive name servers do not prevent another domain's DMARC check.
func TestDNSTimeoutsAreIndependentPerDomain(t *testing.T) {
	unresponsive, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer unresponsive.Close()
	zone := filepath.Join(t.TempDir(), "zone")
	if err := os.WriteFile(zone, []byte("$TTL 300\n@ SOA ns a 1 1 1 1 1\n_dmarc.corp TXT \"v=DMARC1; p=reject\"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	settings, err := dns.LoadSettings(dns.Options{
		Servers: []netip.AddrPort{netip.MustParseAddrPort(unresponsive.LocalAddr().String())}, Timeout: time.Minute,
		Zones: []dns.Zone{{Name: "example", File: zone}},
	})
	if err != nil {
		t.Fatal(err)
	}
	resolver, err := dns.New(settings, 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer resolver.Close()
	c := New(Options{Resolver: resolver, Hostname: "mx.example.org", Timeout: 200 * time.Millisecond})
	content := newSigner(t, "silent.test").sign(t, strings.Replace(testMessage, "From: ", "From: eve@silent.test, ", 1))
	r, err := c.CheckMessage(t.Context(), strings.NewReader(content), SPF{Result: None})
	if err != nil {
		t.Fatal(err)
	}
	if r.DKIM[0].Result != TempError || r.DMARC.Result != Fail || r.DMARC.Domain != "corp.example" || r.DMARC.Policy != "reject" {
		t.Errorf("DKIM = %+v, DMARC = %+v; want temperror, and fail with corp.example's reject policy", r.DKIM, r.DMARC)
	}
}
