package e2e

import (
	"bufio"
	"context"
	"crypto/tls"
	"database/sql"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/smtp"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/miekg/dns"
	_ "modernc.org/sqlite"

	"quorumta/bench/harness"
)

// nodeServices are the filter, login server and database of one node.
type nodeServices struct {
	*harness.Node
	dir  string
	db   *sql.DB
	down atomic.Bool
}

// startServices starts a node's services and adds them to its configuration. The recipient's local part selects
// the service that a message needs.
func startServices(t *testing.T, n *harness.Node) *nodeServices {
	dir, err := os.MkdirTemp("", "services") // short enough for sockets
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	s := &nodeServices{Node: n, dir: dir}
	s.serve(t, "clamd", "PONG\x00")
	s.serve(t, "mux", "\x00\x02NO")
	s.db, err = sql.Open("sqlite", dir+"/db?_pragma=busy_timeout(10000)")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.db.Close() })
	s.setDown(t, false)
	text, err := os.ReadFile(n.Config)
	if err != nil {
		t.Fatal(err)
	}
	config := strings.NewReplacer(
		"{name: mx,", "{name: mx, logins: [sasl],",
		"    - {name: loopback,", `    - {name: rule, if: 'rcpt.local == "rule" && rcpt in lookups.rule', do: reject}
    - {name: skipped, if: 'rcpt in lookups.skipped', do: reject, on_error: skip}
    - {name: known, if: '!rcpt.known', do: reject}
    - {name: loopback,`,
		"  - {name: smarthost,", `  - {name: alias, if: 'rcpt.local == "alias"', redirect: {lookups: [alias]}}
  - {name: route, if: 'rcpt.local == "route" && rcpt in lookups.route', hosts: ["127.0.0.1:9"]}
  - {name: smarthost,`,
	).Replace(string(text))
	config += "filters: [{name: virus, clamd: DIR/clamd}, {name: skipped, clamd: DIR/clamd, on_error: skip}]\nlogins: [{name: sasl, saslauthd: DIR/mux}]\nlookups:\n"
	for _, name := range []string{"rule", "skipped", "alias", "route"} {
		config += fmt.Sprintf("  - {name: %s, sql: {driver: sqlite, dsn: DIR/db, query: 'SELECT a FROM users WHERE a = ?'}}\n", name)
	}
	if err := os.WriteFile(n.Config, []byte(strings.ReplaceAll(config, "DIR/", dir+"/")), 0o600); err != nil {
		t.Fatal(err)
	}
	return s
}

// serve gives the same response to every connection to a socket, or closes it while the services are down.
func (s *nodeServices) serve(t *testing.T, socket, response string) {
	l, err := net.Listen("unix", filepath.Join(s.dir, socket))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			if _, err := bufio.NewReader(c).ReadByte(); err == nil && !s.down.Load() {
				_, _ = io.WriteString(c, response)
			}
			_ = c.Close()
		}
	}()
}

func (s *nodeServices) setDown(t *testing.T, down bool) {
	s.down.Store(down)
	statement := "CREATE TABLE users (a TEXT)"
	if down {
		statement = "DROP TABLE users"
	}
	if _, err := s.db.Exec(statement); err != nil {
		t.Fatal(err)
	}
}

// expectDeferrals uses each service once, and expects a temporary failure.
func (s *nodeServices) expectDeferrals(t *testing.T) {
	for _, local := range []string{"rule", "alias", "route"} {
		if err := testSubmit(s.SMTP, "a@client.example", local+"@else.example", "\r\nhello\r\n"); err == nil || !strings.Contains(err.Error(), "451") {
			t.Fatalf("mail to %s: %v, want 451", local, err)
		}
	}
	c, err := smtp.Dial(s.SMTP)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.StartTLS(&tls.Config{InsecureSkipVerify: true}); err != nil {
		t.Fatal(err)
	}
	host, _, _ := net.SplitHostPort(s.SMTP)
	if err := c.Auth(smtp.PlainAuth("", "ann", "secret", host)); err == nil || !strings.HasPrefix(err.Error(), "454") {
		t.Fatalf("AUTH: %v, want 454", err)
	}
}

func (s *nodeServices) awaitReadyz(t *testing.T, want string) {
	t.Helper()
	last := ""
	waitFor(t, s.Name+" to report "+want, func(context.Context) bool {
		status, body := fetchEndpoint(t, s.Node, "/readyz")
		if body != last {
			t.Log(s.Name, body)
		}
		last = body
		return strings.HasPrefix(body, want) && (status == http.StatusOK) == (want == "ready")
	})
}

// startBreakableResolver serves an address for every name, or SERVFAIL while broken is set.
func startBreakableResolver(t *testing.T, broken *atomic.Bool) (address string) {
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	answer := func(w dns.ResponseWriter, q *dns.Msg) {
		m := new(dns.Msg).SetReply(q)
		m.RecursionAvailable = true
		if broken.Load() {
			m.Rcode = dns.RcodeServerFailure
		} else if q.Question[0].Qtype == dns.TypeA {
			header := dns.RR_Header{Name: q.Question[0].Name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 3600}
			m.Answer = []dns.RR{&dns.A{Hdr: header, A: net.IPv4(192, 0, 2, 1)}}
		}
		_ = w.WriteMsg(m)
	}
	go func() { _ = dns.ActivateAndServe(nil, conn, dns.HandlerFunc(answer)) }()
	return conn.LocalAddr().String()
}

func TestNodeThatDefersEveryClientIsNotReady(t *testing.T) {
	t.Parallel()
	broken := map[string]*atomic.Bool{"n1": {}, "n2": {}, "n3": {}}
	edit := func(name string, config []byte) []byte {
		text := replaceOnce(t, string(config),
			"    - {name: loopback,", "    - {name: sender, if: '!dns.takes_mail(sender.domain)', do: reject}\n    - {name: loopback,")
		return shortDrain(name, fmt.Appendf(nil, "%sdns: {servers: [%q]}\n", text, startBreakableResolver(t, broken[name])))
	}
	c, err := newCluster(t, harness.ClusterOptions{
		Binary: binary, Dir: filepath.Join(t.TempDir(), "cluster"), Nodes: 3, Smarthost: startSink(t).Address(), Edit: edit,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	if err := c.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	first := &nodeServices{Node: c.Nodes[0]}
	if err := testSubmit(first.SMTP, "a@cached.example", "b@else.example", "\r\nhello\r\n"); err != nil {
		t.Fatal(err)
	}
	broken["n1"].Store(true)
	if err := testSubmit(first.SMTP, "a@client.example", "b@else.example", "\r\nhello\r\n"); err == nil {
		t.Fatal("the node accepted mail without its resolver")
	}
	first.awaitReadyz(t, "inbound policy: ")
	broken["n1"].Store(false)
	first.awaitReadyz(t, "ready")
}

func TestNodeWithFailingServicesIsNotReady(t *testing.T) {
	t.Parallel()
	c, err := newCluster(t, harness.ClusterOptions{
		Binary: binary, Dir: filepath.Join(t.TempDir(), "cluster"), Nodes: 3, Smarthost: "127.0.0.1:9", Edit: shortDrain,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	var nodes []*nodeServices
	for _, n := range c.Nodes {
		nodes = append(nodes, startServices(t, n))
		must(t, "check", "--force", "--config", n.Config) // no rule needs the results of the filters
	}
	if err := c.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	first := nodes[0]
	first.setDown(t, true)
	first.expectDeferrals(t)
	first.awaitReadyz(t, "authentication backend sasl, filter virus, lookup alias, lookup route, lookup rule: ")
	first.setDown(t, false)
	first.awaitReadyz(t, "ready")

	first.setDown(t, true)
	first.awaitReadyz(t, "filter virus: ")
	nodes[1].setDown(t, true)
	nodes[2].setDown(t, true)
	for _, n := range nodes {
		n.awaitReadyz(t, "ready")
	}
}
