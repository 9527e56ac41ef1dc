package delivery

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	gosmtp "github.com/emersion/go-smtp"

	"quorumta/delivery/failures"
	"quorumta/delivery/route"
	"quorumta/dns"
	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/security/mtasts"
	"quorumta/security/tlspolicy"
	"quorumta/security/tlsrpt"
	"quorumta/smtp/smtptest"
)

// chainOf returns what a server presents: leaf followed by the CAs, whether or not they signed it.
func chainOf(leaf *testenv.Cert, cas ...*testenv.Cert) *tls.Certificate {
	chain := leaf.TLS()
	for _, ca := range cas {
		chain.Certificate = append(chain.Certificate, ca.Leaf.Raw)
	}
	return &chain
}

// tlsaFor returns a record for the certificate's key. usage is 2 for a CA and 3 for a server.
func tlsaFor(cert *testenv.Cert, usage uint8) []dns.TLSA {
	sum := sha256.Sum256(cert.Leaf.RawSubjectPublicKeyInfo)
	return []dns.TLSA{{Usage: usage, Selector: 1, Matching: 1, Data: sum[:]}}
}

// tlsCase is a test domain with one mail host, together with the router and sender settings.
type tlsCase struct {
	// router is "" for a router with DANE and MTA-STS enabled.
	router string
	change func(*intake.Submission)
	// secure is set if DNSSEC validates the MX and address records.
	secure    bool
	bogus     bool // the MX records fail validation
	tlsa      []dns.TLSA
	tlsaFails bool
	// sts is the policy host's response, or "" for no MTA-STS.
	sts     string
	stsCert string // the policy host's certificate is for this name
	// cert is the mail host's certificate, or nil for no TLS.
	cert       *tls.Certificate
	tooOld     bool
	requireTLS bool

	// Expected results: outcome is "deferred", "failed" or "delivered", said is a substring of the reason, and
	// counted lists the TLSRPT results.
	outcome, wantText string
	counted           []string

	hop     *smtptest.NextHop
	rawLock sync.Mutex          // guards raw and options
	raw     bytes.Buffer        // the bytes that the host received on the wire
	options *gosmtp.MailOptions // nil until the host receives MAIL
}

// tlsNet provides DNS, mail hosts and policy hosts for all cases.
type tlsNet struct {
	*testing.T
	places map[string]*tlsCase
	order  []string
	ports  map[string]string
	policy string // the policy hosts' address
	roots  *x509.CertPool

	mu      sync.Mutex
	counted map[string][]string
}

func (n *tlsNet) place(name string) *tlsCase {
	return n.places[strings.TrimSuffix(strings.TrimPrefix(dns.Canonical(name), "mx."), ".example")]
}

func (n *tlsNet) LookupMX(_ context.Context, domain string) ([]dns.MX, dns.Origin, error) {
	p := n.place(domain)
	if p == nil { // the sender's domain, for DSNs
		return nil, dns.Origin{}, dns.ErrNotFound
	}
	if p.bogus {
		return nil, dns.Origin{}, fmt.Errorf("%w: %w", dns.ErrTemporary, dns.ErrBogus)
	}
	return []dns.MX{{Host: "mx." + domain}}, dns.Origin{Name: domain, Secure: p.secure}, nil
}

func (n *tlsNet) LookupSRV(context.Context, string) ([]dns.SRV, dns.Origin, error) {
	return nil, dns.Origin{}, dns.ErrNotFound
}

func (n *tlsNet) LookupHost(_ context.Context, name string) ([]netip.Addr, dns.Origin, error) {
	i := slices.Index(n.order, strings.TrimSuffix(strings.TrimPrefix(name, "mx."), ".example"))
	if i < 0 {
		return nil, dns.Origin{}, dns.ErrNotFound
	}
	return []netip.Addr{netip.AddrFrom4([4]byte{192, 0, 2, byte(i)})}, dns.Origin{Name: name, Secure: n.place(name).secure}, nil
}

// LookupConfigured implements route.Resolver.
func (n *tlsNet) LookupConfigured(ctx context.Context, name string) (dns.HostResult, error) {
	addrs, _, err := n.LookupHost(ctx, name)
	return dns.HostResult{Name: name, Addrs: addrs}, err
}

func (n *tlsNet) LookupCNAME(context.Context, string) (dns.Origin, error) {
	return dns.Origin{}, dns.ErrNoData
}

func (n *tlsNet) LookupTLSA(_ context.Context, host string, _ uint16) ([]dns.TLSA, dns.Origin, error) {
	p := n.place(host)
	switch {
	case p.tlsaFails:
		return nil, dns.Origin{}, dns.ErrTemporary
	case p.tlsa == nil:
		return nil, dns.Origin{Secure: true}, dns.ErrNotFound
	}
	return p.tlsa, dns.Origin{Secure: true}, nil
}

func (n *tlsNet) texts(_ context.Context, name string) ([]string, error) {
	if p := n.place(strings.TrimPrefix(name, "_mta-sts.")); p == nil || p.sts == "" {
		return nil, dns.ErrNotFound
	}
	return []string{"v=STSv1; id=1"}, nil
}

func (n *tlsNet) dial(ctx context.Context, addr netip.AddrPort) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", n.ports[n.order[addr.Addr().As4()[3]]])
}

func (n *tlsNet) count(s tlsrpt.Session) {
	n.mu.Lock()
	defer n.mu.Unlock()
	name := strings.TrimSuffix(s.Domain, ".example")
	word := string(s.Policy.Type) + " ok"
	if s.Failed != nil {
		word = string(s.Policy.Type) + " " + string(s.Failed.Result)
		if s.Failed.MXHost != "mx."+s.Domain && !n.place(s.Domain).bogus {
			n.Errorf("%s: counted for host %s", name, s.Failed.MXHost)
		}
	}
	if !slices.Contains(n.counted[name], word) {
		n.counted[name] = append(n.counted[name], word)
	}
}

// recorded is a server connection that records everything it reads.
type recorded struct {
	net.Conn
	to *tlsCase
}

func (r recorded) Read(b []byte) (int, error) {
	k, err := r.Conn.Read(b)
	r.to.rawLock.Lock()
	defer r.to.rawLock.Unlock()
	r.to.raw.Write(b[:k])
	return k, err
}

type recordingListener struct {
	net.Listener
	to *tlsCase
}

func (l recordingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return recorded{c, l.to}, nil
}

func (p *tlsCase) recordMailOptions(m smtptest.Message) error {
	p.rawLock.Lock()
	defer p.rawLock.Unlock()
	p.options = &m.MailOptions
	return nil
}

// start starts the mail host of each case and the policy server.
func (n *tlsNet) start(ca *testenv.Cert) {
	for name, p := range n.places {
		n.order = append(n.order, name)
		p.hop = &smtptest.NextHop{Domain: "mx." + name + ".example", RequireTLS: p.requireTLS, OnMail: p.recordMailOptions}
		if p.cert != nil {
			p.hop.TLS = &tls.Config{Certificates: []tls.Certificate{*p.cert}}
			if p.tooOld {
				p.hop.TLS.MinVersion, p.hop.TLS.MaxVersion = tls.VersionTLS10, tls.VersionTLS11
			}
		}
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			n.Fatal(err)
		}
		n.ports[name] = l.Addr().String()
		p.hop.Serve(n.T, recordingListener{l, p})
	}
	web := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p := n.place(strings.TrimPrefix(r.Host, "mta-sts."))
		if p.sts == "fails" {
			w.WriteHeader(http.StatusInternalServerError)
			return
		}
		w.Header().Set("Content-Type", "text/plain")
		_, _ = io.WriteString(w, p.sts)
	}))
	web.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	web.TLS = &tls.Config{GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		name := hello.ServerName
		if other := n.place(strings.TrimPrefix(name, "mta-sts.")).stsCert; other != "" {
			name = other
		}
		return chainOf(ca.Issue(n.T, name)), nil
	}}
	web.StartTLS()
	n.Cleanup(web.Close)
	n.policy = web.Listener.Addr().String()
}

func (n *tlsNet) checker() *tlspolicy.Checker {
	return &tlspolicy.Checker{
		Resolver: n, RecordSession: n.count,
		STS: mtasts.New(mtasts.Options{
			TXT: n.texts, Roots: n.roots, Log: slog.New(slog.DiscardHandler),
			Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
				return new(net.Dialer).DialContext(ctx, network, n.policy)
			},
		}),
	}
}

func sts(mode, mx string) string {
	return fmt.Sprintf("version: STSv1\nmode: %s\nmx: %s\nmax_age: 86400\n", mode, mx)
}

// tlsCases returns the cases from RFC 7672 (sections 2.1.3, 2.2, 3.1), RFC 8461 (sections 3.3, 4, 5) and RFC
// 8689 (section 4.2).
func tlsCases(t *testing.T, ca *testenv.Cert) map[string]*tlsCase {
	other := testenv.NewCA(t) // an untrusted CA
	good := func(name string) *tls.Certificate { return chainOf(ca.Issue(t, "mx."+name+".example"), ca) }
	untrusted := other.Issue(t, "mx.strange.example")
	expired := func(by *testenv.Cert, name string) *tls.Certificate {
		host := "mx." + name + ".example"
		return chainOf(testenv.NewCert(t, testenv.CertSpec{Issuer: by, CommonName: host, Names: []string{host}, NotAfter: time.Now().Add(-time.Hour)}), by)
	}
	foreign := func(by *testenv.Cert) *tls.Certificate { return chainOf(by.Issue(t, "elsewhere.example"), by) }
	enforce := func(name string) string { return sts("enforce", "mx."+name+".example") }
	requireTLS := func(s *intake.Submission) { s.Envelope.RequireTLS = true }
	report := func(s *intake.Submission) { s.Envelope.RequireTLS, s.Envelope.From = true, mail.Address{} }
	optional := func(s *intake.Submission) { s.Envelope.TLSOptional = true }
	pkix := []dns.TLSA{{Usage: 1, Selector: 1, Matching: 1, Data: make([]byte, 32)}}
	const deferred, failed, delivered = "deferred", "failed", "delivered"
	return map[string]*tlsCase{
		// DANE.
		"dane-other-key": {
			secure: true, tlsa: tlsaFor(other, 3), cert: good("dane-other-key"), outcome: deferred, wantText: "no TLSA record",
			counted: []string{"tlsa tlsa-invalid"},
		},
		"dane-other-ta": {
			secure: true, tlsa: tlsaFor(other, 2), cert: good("dane-other-ta"), outcome: deferred, wantText: "no TLSA record",
			counted: []string{"tlsa tlsa-invalid"},
		},
		"dane-broken-ta": {
			secure: true, tlsa: tlsaFor(other, 2), cert: chainOf(ca.Issue(t, "mx.dane-broken-ta.example"), other), outcome: deferred, wantText: "does not lead",
			counted: []string{"tlsa certificate-not-trusted"},
		},
		"dane-ta-name": {
			secure: true, tlsa: tlsaFor(other, 2), cert: foreign(other), outcome: deferred, wantText: "not valid for",
			counted: []string{"tlsa certificate-host-mismatch"},
		},
		"dane-ta-expired": {
			secure: true, tlsa: tlsaFor(other, 2), cert: expired(other, "dane-ta-expired"), outcome: deferred, wantText: "expired or not yet valid",
			counted: []string{"tlsa certificate-expired"},
		},
		"dane-dns-fails": {
			secure: true, tlsaFails: true, cert: good("dane-dns-fails"), outcome: deferred, wantText: "TLSA lookup for",
			counted: []string{"tlsa dnssec-invalid"},
		},
		"dane-bogus-mx": {
			bogus: true, cert: good("dane-bogus-mx"), outcome: deferred, wantText: "DNSSEC validation failed", counted: []string{"tlsa dnssec-invalid"},
		},
		"dane-no-starttls": {
			secure: true, tlsa: tlsaFor(untrusted, 3), outcome: deferred, wantText: "STARTTLS", counted: []string{"tlsa starttls-not-supported"},
		},
		"dane-unusable": {secure: true, tlsa: pkix, outcome: deferred, wantText: "STARTTLS", counted: []string{"tlsa starttls-not-supported"}},
		"dane-too-old": {
			secure: true, tlsa: tlsaFor(untrusted, 3), cert: chainOf(untrusted), tooOld: true, outcome: deferred, wantText: "TLS",
			counted: []string{"tlsa validation-failure"},
		},
		"dane-required": {
			router: "require", secure: true, cert: good("dane-required"), outcome: deferred, wantText: "DANE is required",
			counted: []string{"tlsa dane-required"},
		},
		"dane-insecure-mx": {
			router: "require", tlsa: tlsaFor(untrusted, 3), cert: chainOf(untrusted), outcome: deferred, wantText: "not secured",
			counted: []string{"tlsa dane-required"},
		},
		"dane-ok": {secure: true, tlsa: tlsaFor(untrusted, 3), cert: chainOf(untrusted), outcome: delivered, counted: []string{"tlsa ok"}},
		"dane-ta-ok": {
			secure: true, tlsa: tlsaFor(other, 2), cert: chainOf(other.Issue(t, "mx.dane-ta-ok.example"), other),
			outcome: delivered, counted: []string{"tlsa ok"},
		},
		"dane-encrypts": {secure: true, tlsa: pkix, cert: foreign(other), outcome: delivered, counted: []string{"tlsa ok"}},
		"dane-off": {
			router: "off", secure: true, tlsa: tlsaFor(other, 3), outcome: delivered, counted: []string{"no-policy-found starttls-not-supported"},
		},
		// MTA-STS.
		"sts-other-host": {
			sts: sts("enforce", "*.sts-other-host.example.net"), cert: good("sts-other-host"), outcome: deferred, wantText: "does not allow",
			counted: []string{"sts validation-failure"},
		},
		"sts-no-starttls": {sts: enforce("sts-no-starttls"), outcome: deferred, wantText: "STARTTLS", counted: []string{"sts starttls-not-supported"}},
		"sts-other-name": {
			sts: enforce("sts-other-name"), cert: foreign(ca), outcome: deferred, wantText: "certificate", counted: []string{"sts certificate-host-mismatch"},
		},
		"sts-expired": {
			sts: enforce("sts-expired"), cert: expired(ca, "sts-expired"), outcome: deferred, wantText: "certificate",
			counted: []string{"sts certificate-expired"},
		},
		"sts-untrusted": {
			sts: enforce("sts-untrusted"), cert: chainOf(other.Issue(t, "mx.sts-untrusted.example"), other), outcome: deferred, wantText: "certificate",
			counted: []string{"sts certificate-not-trusted"},
		},
		"sts-too-old": {
			sts: enforce("sts-too-old"), cert: good("sts-too-old"), tooOld: true, outcome: deferred, wantText: "TLS",
			counted: []string{"sts validation-failure"},
		},
		"sts-ok":          {sts: enforce("sts-ok"), cert: good("sts-ok"), outcome: delivered, counted: []string{"sts ok"}},
		"sts-testing":     {sts: sts("testing", "other.example"), cert: foreign(other), outcome: delivered, counted: []string{"sts validation-failure"}},
		"sts-testing-tls": {sts: sts("testing", "mx.sts-testing-tls.example"), outcome: delivered, counted: []string{"sts starttls-not-supported"}},
		"sts-testing-not": {
			sts: sts("testing", "mx.sts-testing-not.example"), cert: foreign(other), outcome: delivered, counted: []string{"sts certificate-host-mismatch"},
		},
		"sts-none":    {sts: "version: STSv1\nmode: none\nmax_age: 1\n", outcome: delivered, counted: []string{"no-policy-found starttls-not-supported"}},
		"sts-fails":   {sts: "fails", outcome: delivered, counted: []string{"sts sts-policy-fetch-error"}},
		"sts-invalid": {sts: "nonsense", outcome: delivered, counted: []string{"sts sts-policy-invalid"}},
		"sts-webpki":  {sts: enforce("sts-webpki"), stsCert: "www.example", outcome: delivered, counted: []string{"sts sts-webpki-invalid"}},
		"sts-off":     {router: "off", sts: enforce("sts-off"), outcome: delivered, counted: []string{"no-policy-found starttls-not-supported"}},
		// Both: MTA-STS does not override a DANE failure (RFC 8461, section 2), and a DANE match needs no
		// other verification.
		"both-dane-refuses": {
			secure: true, tlsa: tlsaFor(other, 3), sts: enforce("both-dane-refuses"), cert: good("both-dane-refuses"),
			outcome: deferred, wantText: "no TLSA record", counted: []string{"tlsa tlsa-invalid"},
		},
		"both-dane-wins": {
			secure: true, tlsa: tlsaFor(untrusted, 3), sts: enforce("strange"), cert: chainOf(untrusted),
			outcome: delivered, counted: []string{"tlsa ok", "sts validation-failure"},
		},
		"both-unusable": {
			secure: true, tlsa: pkix, sts: enforce("both-unusable"), cert: foreign(ca), outcome: deferred, wantText: "certificate",
			counted: []string{"tlsa certificate-host-mismatch", "sts certificate-host-mismatch"},
		},
		// Router settings.
		"verify-name": {
			router: "verify", cert: foreign(ca), outcome: deferred, wantText: "certificate", counted: []string{"no-policy-found certificate-host-mismatch"},
		},
		"verify-clear": {router: "verify", outcome: deferred, wantText: "STARTTLS", counted: []string{"no-policy-found starttls-not-supported"}},
		// Sender requirements (RFC 8689).
		"req-ok": {
			change: requireTLS, secure: true, cert: good("req-ok"), requireTLS: true, outcome: delivered, counted: []string{"no-policy-found ok"},
		},
		"req-dane": {
			change: requireTLS, secure: true, tlsa: tlsaFor(untrusted, 3), cert: chainOf(untrusted),
			requireTLS: true, outcome: delivered, counted: []string{"tlsa ok"},
		},
		"req-sts": {
			change: requireTLS, sts: enforce("req-sts"), cert: good("req-sts"), requireTLS: true, outcome: delivered, counted: []string{"sts ok"},
		},
		"req-not-offered": {
			change: requireTLS, secure: true, cert: good("req-not-offered"), outcome: failed, wantText: "5.7.30", counted: []string{"no-policy-found ok"},
		},
		"req-no-starttls": {change: requireTLS, secure: true, outcome: failed, wantText: "5.7.10", counted: []string{"no-policy-found starttls-not-supported"}},
		"req-other-name": {
			change: requireTLS, secure: true, cert: foreign(ca), requireTLS: true, outcome: failed, wantText: "5.7.10",
			counted: []string{"no-policy-found certificate-host-mismatch"},
		},
		"req-insecure-mx": {change: requireTLS, cert: good("req-insecure-mx"), requireTLS: true, outcome: failed, wantText: "5.7.10"},
		"req-too-old": {
			change: requireTLS, secure: true, cert: good("req-too-old"), requireTLS: true, tooOld: true, outcome: deferred, wantText: "4.7.5",
			counted: []string{"no-policy-found validation-failure"},
		},
		"req-report":    {change: report, outcome: delivered, counted: []string{"no-policy-found starttls-not-supported"}},
		"optional-dane": {change: optional, secure: true, tlsa: tlsaFor(other, 3), outcome: delivered},
		"optional-sts":  {change: optional, sts: enforce("elsewhere"), outcome: delivered},
	}
}

// If a TLS requirement cannot be met, mail is deferred, or bounced under REQUIRETLS. Neither envelope nor
// content is sent in plaintext, and the failure is counted for TLS reports.
func TestTLSRequirementsAreEnforced(t *testing.T) {
	ca := testenv.NewCA(t)
	n := &tlsNet{T: t, places: tlsCases(t, ca), ports: map[string]string{}, counted: map[string][]string{}, roots: ca.Pool()}
	n.start(ca)
	h := openLogged(t, slog.New(slog.DiscardHandler), func(o *Options) {
		o.Rules.TLS = n.checker()
		o.Sites.Dial, o.Sites.TLS = n.dial, &tls.Config{RootCAs: n.roots}
	})
	for router, r := range map[string]route.Router{
		"":        {TLSRequirements: tlspolicy.Requirements{DANE: tlspolicy.DANEOn, STS: true}},
		"require": {TLSRequirements: tlspolicy.Requirements{DANE: tlspolicy.DANERequire, STS: true}},
		"off":     {TLSRequirements: tlspolicy.Requirements{DANE: tlspolicy.DANEOff}},
		"verify":  {TLSRequirements: tlspolicy.Requirements{DANE: tlspolicy.DANEOn, STS: true}, TLS: route.TLSVerify},
	} {
		r.Name, r.MX = "internet", true
		table, err := route.New(route.Options{Hostname: "us.example", Resolver: n, Routers: []route.Router{r}})
		if err != nil {
			t.Fatal(err)
		}
		h.rules(func(r *Rules) { r.Router = table })
		ids := map[string]mail.MessageID{}
		for name, p := range n.places {
			if p.router == router {
				ids[name] = h.submit(p.change, "somebody@"+name+".example")
			}
		}
		for name, id := range ids {
			n.places[name].checkOutcome(h, n, name, id)
		}
	}
}

// checkOutcome waits for the delivery outcome and compares it with the expected one.
func (p *tlsCase) checkOutcome(h *testNode, n *tlsNet, name string, id mail.MessageID) {
	var got string
	var attempt event.Attempt
	h.waitFor(name, func() bool {
		_, records, err := h.Show(h.t.Context(), id)
		if err != nil {
			h.t.Fatal(err)
		}
		for _, r := range records {
			switch e := r.Event.(type) {
			case *event.Delivered:
				got, attempt = "delivered", e.Attempt
			case *event.Deferred:
				got, attempt = "deferred", e.Attempt
			case *event.Failed:
				got, attempt = "failed", e.Attempt
			}
		}
		return got != ""
	})
	reply := attempt.Reply.Enhanced + " " + attempt.Reply.Text
	if got != p.outcome || !strings.Contains(reply, p.wantText) {
		n.Errorf("%s: %s, %s; want %s, %s", name, got, reply, p.outcome, p.wantText)
	}
	if p.router == "" {
		at := netip.AddrPortFrom(netip.AddrFrom4([4]byte{192, 0, 2, byte(slices.Index(n.order, name))}), 25)
		if f, ok := h.delivery.failures.Get(failures.HostKey("mx."+name+".example", at.String())); ok {
			n.Errorf("%s: what one domain demands is held against the host: %+v", name, f)
		}
	}
	n.mu.Lock()
	counted := slices.Sorted(slices.Values(n.counted[name]))
	n.mu.Unlock()
	if want := slices.Sorted(slices.Values(p.counted)); !slices.Equal(counted, want) {
		n.Errorf("%s: counted %q, want %q", name, counted, want)
	}
	p.rawLock.Lock()
	defer p.rawLock.Unlock()
	wire := strings.ToUpper(p.raw.String())
	inClear := strings.Contains(wire, "MAIL FROM") || strings.Contains(wire, "SUBJECT") || strings.Contains(wire, "SENDER.EXAMPLE")
	if got != "delivered" && (inClear || p.options != nil) {
		n.Errorf("%s: the host was told of the message: %q, %v", name, wire, p.options)
	}
	if secret := attempt.TLS != ""; got == "delivered" && (secret == inClear || len(p.hop.WithSubject("test")) == 0) {
		n.Errorf("%s: delivered with TLS %q, in the clear %t, messages %+v", name, attempt.TLS, inClear, p.hop.Messages())
	}
	if strings.HasPrefix(name, "req-") && got == "delivered" && p.options.RequireTLS != p.requireTLS {
		n.Errorf("%s: REQUIRETLS is %t", name, p.options.RequireTLS)
	}
}
