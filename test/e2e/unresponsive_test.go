package e2e

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/smtp"
	"net/textproto"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"quorumta/bench/harness"
	"quorumta/smtp/smtptest"
)

const silentRules = `    - {name: staff, if: 'rcpt.domain == "staff.example" && !(rcpt in lookups.people)', do: reject}
    - {name: senders, if: 'rcpt.domain == "careful.example" && !dns.takes_mail(sender.domain)', do: reject}
`

const silentServers = `
dns: {servers: ["%s"]}
logins: [{name: boxes, dovecot: %s}]
lookups:
  - {name: people, sql: {driver: postgres, dsn: "host=127.0.0.1 port=%d user=asker dbname=people sslmode=disable", query: "select goto from alias where address = $1"}}
`

// listenSilently listens until the test ends, but never responds.
func listenSilently(t *testing.T, network, address string) net.Addr {
	t.Helper()
	l, err := net.Listen(network, address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() }) // the kernel completes the connections
	return l.Addr()
}

// A database, name server or Dovecot that hangs delays only the clients that need it. The log warns once about
// each, and the queue shows why mail is deferred.
func TestUnresponsiveServersDelayOnlyTheirClients(t *testing.T) {
	t.Parallel()
	names, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = names.Close() }()
	socket := filepath.Join(t.TempDir(), "auth")
	listenSilently(t, "unix", socket)
	people := listenSilently(t, "tcp", "127.0.0.1:0").(*net.TCPAddr).Port
	var next smtptest.NextHop
	c := startCluster(t, harness.ClusterOptions{Nodes: 1, Smarthost: next.Start(t), Edit: func(_ string, config []byte) []byte {
		text := replaceOnce(t, string(config), "    - {name: loopback", silentRules+"    - {name: loopback")
		text = replaceOnce(t, text, "tls: offer", "tls: offer, logins: [boxes]")
		text = replaceOnce(t, text, "  - {name: smarthost", "  - {name: aliases, if: 'rcpt.domain == \"alias.example\"', redirect: {lookups: [people]}}\n  - {name: smarthost")
		return []byte(text + fmt.Sprintf(silentServers, names.LocalAddr(), socket, people))
	}})
	node := c.Nodes[0]
	send := func(to string) error {
		return testSubmit(node.SMTP, "a@client.example", to, "Subject: "+to+"\r\n\r\nx\r\n")
	}
	logIn := func() error {
		c, err := smtp.Dial(node.SMTP)
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }()
		if err := c.StartTLS(&tls.Config{InsecureSkipVerify: true}); err != nil {
			return err
		}
		return c.Auth(smtp.PlainAuth("", "ann", "sesame", "127.0.0.1"))
	}
	var queries sync.WaitGroup
	for range 5 {
		for desc, x := range map[string]struct {
			try  func() error
			code int
		}{
			"a table":         {func() error { return send("ann@staff.example") }, 451},
			"the name server": {func() error { return send("ann@careful.example") }, 451},
			"Dovecot":         {logIn, 454},
		} {
			queries.Go(func() {
				var reply *textproto.Error
				if err := x.try(); !errors.As(err, &reply) || reply.Code != x.code {
					t.Errorf("a session that needs %s got %v, want code %d", desc, err, x.code)
				}
			})
		}
	}
	for _, to := range []string{"ann@alias.example", "ann@else.example"} {
		if err := send(to); err != nil {
			t.Errorf("send to %s = %v, want success", to, err)
		}
	}
	waitFor(t, "the mail that needs no lookup", func(context.Context) bool { return len(next.WithSubject("ann@else.example")) == 1 })
	waitFor(t, "the queue to say why the other waits", func(context.Context) bool {
		out, _, _ := command(t, "queue", "list", "--config", node.Config, "--json")
		return strings.Contains(out, "lookup people")
	})
	queries.Wait()
	for _, source := range []string{"lookups.people.find", "dns.takes_mail", `"by":"boxes"`} {
		warnings := 0
		for line := range strings.Lines(logOf(t, node)) {
			if strings.Contains(line, `"level":"WARN"`) && strings.Contains(line, source) {
				warnings++
			}
		}
		if warnings != 1 {
			t.Errorf("%d warnings about %s, want 1", warnings, source)
		}
	}
}
