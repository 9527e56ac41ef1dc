package domaincheck

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/admin/api"
	"quorumta/cluster/health"
	"quorumta/cluster/wire"
	"quorumta/config"
	"quorumta/config/value"
	"quorumta/dns"
	"quorumta/dns/dnstest"
	"quorumta/internal/testenv"
	"quorumta/security/dkim"
	"quorumta/toolchain/compile"
)

// Settings that tests combine. Node nN has the address 192.0.2.1N unless a test changes it.
const (
	direct = `routers: [{name: internet, mx: {}}]
pools: [{name: bulk, addresses: [{name: a, source: [192.0.2.20, "2001:db8::20"], helo: bulk.corp.example}]}]
transports: [{name: smtp, smtp: {pool: 'client.login == "news" ? "bulk" : ""'}}]
`
	smarthost = "routers: [{name: out, hosts: [smtp.provider.example]}]\n"
	signing   = `dkim: [{name: ours, if: 'from.domain == "corp.example" && (message.report || client.login != "")', selector: '"s1"', key: '"dkim.pem"'}]` + "\n"
	receiving = `policy: {rcpt: [{name: ours, if: 'rcpt.domain == "corp.example"', do: accept}]}` + "\n"

	goodSPF    = `corp.example. IN TXT "v=spf1 ip4:192.0.2.8/29 ip4:192.0.2.20 ip6:2001:db8::20 include:p0.example -all"`
	goodDMARC  = `_dmarc.corp.example. IN TXT "v=DMARC1; p=reject"`
	goodMX     = "corp.example. IN MX 10 n1.corp.example."
	goodSTS    = `_mta-sts.corp.example. IN TXT "v=STSv1; id=1"`
	goodPolicy = "version: STSv1\nmode: enforce\nmax_age: 86400\nmx: n1.corp.example\nmx: n2.corp.example\nmx: n3.corp.example\n"
)

// signingKey returns an RSA key in PEM, whose record does not fit in one TXT string.
var signingKey = sync.OnceValue(newSigningKey)

func newSigningKey() []byte {
	key, _ := rsa.GenerateKey(rand.Reader, 2048)
	return pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})
}

// fixture is three monitors, a name server with correct records, and a policy host.
type fixture struct {
	*testing.T
	*dnstest.Dynamic
	nodes              []*testNode
	policy             atomic.Pointer[string]
	goodDKIM, goodTLSA string
}

// testNode is a monitor with its part of the cluster.
type testNode struct {
	*Monitor
	of       *fixture
	name     string
	dir      string
	addr     netip.Addr
	down     bool
	handler  wire.Handler
	listener Listener
}

func (n *testNode) Handle(_ string, h wire.Handler) { n.handler = h }

func (n *testNode) Nodes() []health.NodeStatus {
	return []health.NodeStatus{{Name: "n1"}, {Name: "n2"}, {Name: "n3"}, {Name: "w", Witness: true}}
}

func (n *testNode) Call(ctx context.Context, node, _ string, request []byte) ([]byte, error) {
	for _, other := range n.of.nodes {
		if other.name == node && !other.down {
			return other.handler(ctx, n.name, request)
		}
	}
	return nil, wire.ErrUnreachable
}

// newCertificate returns a self-signed certificate.
func newCertificate(t *testing.T, names ...string) *tls.Certificate {
	pair := testenv.NewCert(t, testenv.CertSpec{Names: names}).TLS()
	return &pair
}

// presenting returns the TLS settings of a listener with one certificate.
func presenting(cert *tls.Certificate) *tls.Config {
	return &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return cert, nil }}
}

// hostRecords returns the address, PTR and SPF records of a sending host.
func hostRecords(name string, addrs ...string) (text string) {
	for _, addr := range addrs {
		text += addressRecord(name, parseAddr(addr)).Line + "\n" + dns.NewRecord(dns.ReverseName(parseAddr(addr)), "PTR", name+".").Line + "\n"
	}
	return text + name + `. IN TXT "v=spf1 a -all"` + "\n"
}

func newFixture(t *testing.T, settings string) *fixture {
	t.Parallel()
	f := &fixture{T: t}
	f.policy.Store(new(goodPolicy))
	cert := newCertificate(t, "n1.corp.example", "n2.corp.example", "n3.corp.example", "mta-sts.corp.example")
	web := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, *f.policy.Load()) }))
	web.TLS = &tls.Config{Certificates: []tls.Certificate{*cert}}
	web.StartTLS()
	t.Cleanup(web.Close)
	key, _ := dkim.ParseKey(signingKey())
	f.goodDKIM, f.goodTLSA = dns.TXTLine("s1._domainkey.corp.example", key.Record()), tlsaRecord("_25._tcp.n1.corp.example", cert.Leaf).Line
	zone := strings.Join([]string{
		goodSPF, goodDMARC, goodMX, goodSTS, f.goodDKIM, f.goodTLSA, `corp.example. TXT "site-verification=1"`, "mta-sts.corp.example. A 127.0.0.1\n",
	}, "\n")
	zone += hostRecords("bulk.corp.example", "192.0.2.20", "2001:db8::20")
	for i := range 12 {
		zone += fmt.Sprintf("p%d.example. TXT \"v=spf1 ip4:198.51.100.%[1]d -all\"\n", i)
	}
	roots := x509.NewCertPool()
	roots.AddCert(cert.Leaf)
	for i := range 3 {
		n := &testNode{of: f, name: fmt.Sprint("n", i+1), dir: t.TempDir(), addr: parseAddr(fmt.Sprint("192.0.2.1", i+1))}
		n.listener = Listener{TLS: presenting(cert), Settings: value.Listener{Name: "mx", Address: ":25", TLS: &value.ListenerTLS{Mode: "offer"}}}
		var err error
		n.Monitor, err = New(Options{
			Node: n, Hostname: n.name + ".corp.example",
			Listeners: func() []Listener { return []Listener{n.listener} }, Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{},
		})
		f.check(err)
		n.host = host{
			roots: roots, addresses: func() []netip.Addr { return []netip.Addr{n.addr} },
			defaultSource: func(six bool) netip.Addr { return map[bool]netip.Addr{false: n.addr}[six] },
			dial: func(_ *dns.Resolver, ctx context.Context, network, _ string) (net.Conn, error) {
				return new(net.Dialer).DialContext(ctx, network, web.Listener.Addr().String())
			},
		}
		for name, text := range map[string][]byte{"ca.pem": nil, "node.pem": nil, "node.key": nil, "dkim.pem": signingKey()} {
			f.check(os.WriteFile(filepath.Join(n.dir, name), text, 0o600))
		}
		f.nodes, zone = append(f.nodes, n), zone+hostRecords(n.name+".corp.example", n.addr.String())
	}
	f.Dynamic = dnstest.StartDynamic(t, zone)
	f.configure(settings)
	return f
}

func (f *fixture) check(err error) {
	if f.Helper(); err != nil {
		f.Fatal(err)
	}
}

// configure gives all nodes new settings.
func (f *fixture) configure(settings string) {
	for _, n := range f.nodes {
		path := filepath.Join(n.dir, "quorumta.yaml")
		f.check(os.WriteFile(path, fmt.Appendf(nil, `node: %s
hostname: %[1]s.corp.example
postmaster: postmaster@corp.example
cluster: {members: {%[1]s: "127.0.0.1:7900"}, tls: {ca: ca.pem, cert: node.pem, key: node.key}}
dns: {servers: ["%s"]}
%s`, n.name, f.Address, settings), 0o600))
		file, err := config.Load(path, "")
		f.check(err)
		out, err := compile.Outgoing(file, compile.NewSigningKeyCache(n.o.Log), nil)
		f.check(err)
		bounces, err := compile.DSN(file, n.o.Log)
		f.check(err)
		bounces.IsSigned = out.SignsDSN
		n.Configure(Settings{File: file, Outgoing: out, BounceAuthor: bounces.Author})
	}
}

// report is a DomainReport with helpers.
type report struct{ *api.DomainReport }

func (f *fixture) run() report {
	r, err := f.nodes[0].Check(f.Context(), "corp.example")
	f.check(err)
	return report{r}
}

func (r report) String() (text string) {
	for _, x := range r.Findings {
		text += fmt.Sprintf("\n%s %s %v: %s %s %v %v", x.Result, x.Check, x.Nodes, x.Text, x.Advice, x.Remove, x.Add)
	}
	return text
}

// has reports whether there is a finding "RESULT CHECK TEXT", of which TEXT may be any part.
func (r report) has(want string) bool {
	parts := append(strings.SplitN(want, " ", 3), "")
	return slices.ContainsFunc(r.Findings, func(x api.DomainFinding) bool {
		return string(x.Result) == parts[0] && x.Check == parts[1] && strings.Contains(fmt.Sprint(x.Nodes, " ", x.Text), parts[2])
	})
}

// expect runs a check, and requires the given findings, and the absence of those that start with "no ".
func (f *fixture) expect(findings ...string) report {
	f.Helper()
	r := f.run()
	for _, text := range findings {
		if want, absent := strings.CutPrefix(text, "no "); r.has(want) == absent {
			f.Errorf("want %q in:%s", text, r)
		}
	}
	return r
}

// repair applies the records and the policy of a report.
func (f *fixture) repair(r report) {
	var remove, add []string
	for _, x := range r.Findings {
		for _, record := range x.Remove {
			remove = append(remove, record.Line)
		}
		for _, record := range x.Add {
			add = append(add, record.Line)
		}
		f.policy.Store(new(cmp.Or(x.Policy, *f.policy.Load())))
	}
	f.Update(f, remove, add)
}

// expectClean requires a complete check without errors and warnings.
func (f *fixture) expectClean() {
	f.Helper()
	if r := f.run(); r.Errors+r.Warnings > 0 || r.Incomplete {
		f.Errorf("the check is not clean:%s", r)
	}
}
