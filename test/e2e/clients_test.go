package e2e

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/smtp"
	"net/textproto"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/bench/harness"
	"quorumta/internal/testenv"
	"quorumta/smtp/smtptest"
)

// clientMail is a message from a client at a local address.
type clientMail struct {
	address, helo   string
	tls             bool
	certificate     *tls.Certificate
	login, password string
	from, to        string
}

// send submits the message, and returns the code of its rejection or 0.
func (m clientMail) send(t *testing.T, server, subject string) int {
	t.Helper()
	conn, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(m.address)}}).DialContext(t.Context(), "tcp", server)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	err = m.converse(conn, subject)
	if reply, ok := errors.AsType[*textproto.Error](err); ok {
		return reply.Code
	}
	if err != nil {
		t.Fatalf("%+v: %v", m, err)
	}
	return 0
}

// converse runs the SMTP session for the message.
func (m clientMail) converse(conn net.Conn, subject string) error {
	c, err := smtp.NewClient(conn, "localhost")
	if err == nil {
		err = c.Hello(cmp.Or(m.helo, "device.example"))
	}
	if config := (&tls.Config{InsecureSkipVerify: true}); err == nil && m.tls {
		if m.certificate != nil {
			config.Certificates = []tls.Certificate{*m.certificate}
		}
		err = c.StartTLS(config)
	}
	if err == nil && m.login != "" {
		err = c.Auth(smtp.PlainAuth("", m.login, m.password, "localhost"))
	}
	if err == nil {
		err = c.Mail(m.from)
	}
	if err == nil {
		err = c.Rcpt(m.to)
	}
	if err != nil {
		return err
	}
	w, err := c.Data()
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(w, "Subject: %s\r\n\r\nx\r\n", subject)
	return cmp.Or(err, w.Close())
}

// trustingRelay trusts a whole network, and accepts mail for its own domain from everyone.
const trustingRelay = `tls: {cert: mx.pem, key: mx.key, clients: machines.pem}
hostname: relay.corp.example
postmaster: ops@corp.example
dns: {servers: ["%[1]s"], zones: {127.in-addr.arpa: {file: reverse.zone}, example: {file: forward.zone}}}
web: {listen: "%[2]s", tls: off}
listeners: [{name: mx, address: "%[1]s", tls: offer, logins: [all]}]
nets: {trusted: [127.1.0.0/16]}
lookups: [{name: passwords, file: passwords}]
logins: [{name: all, password: lookups.passwords.find(login), plain: true}]
rewrites:
  - {name: early, if: address.domain == "legacy.example", in: [smtp], to: address.local + "@middle.example"}
  - {name: late, if: 'address.domain in ["middle.example", "host.example"]', in: [envelope_from], to: address.local + "@corp.example"}
policy:
  rcpt:
    - {name: relay, if: 'client.ip in nets.trusted || client.login != "" || client.certificate != ""', do: accept}
    - {name: inbound, if: rcpt.domain == "corp.example", do: accept}
routers: [{name: all, hosts: ["%[3]s"]}]
`

// startTrustingRelay runs a node with that configuration. It returns the SMTP address and a client certificate.
func startTrustingRelay(t *testing.T) (c *harness.Cluster, server string, machine *tls.Certificate) {
	t.Helper()
	testenv.SkipIfShort(t, "starts a node")
	cert := testenv.SelfSignedCert(t, "press.corp.example", "127.0.0.1")
	pair := cert.TLS()
	server = testenv.ReserveAddress(t).String()
	config := fmt.Sprintf(trustingRelay, server, testenv.ReserveAddress(t), new(smtptest.NextHop).Start(t))
	c = startPreparedCluster(t, harness.ClusterOptions{Nodes: 1, Edit: func(_ string, created []byte) []byte {
		return []byte("node: n1\n" + strings.TrimSuffix(nodeSettings.FindString(string(created)), "tls:") + config)
	}}, func(t *testing.T, dir string) {
		const soa = "@ 60 IN SOA ns.example. hostmaster.example. 1 60 60 60 60\n"
		for name, text := range map[string]string{
			"machines.pem": string(cert.CertPEM), "passwords": "* {PLAIN}sesame\n",
			"reverse.zone": soa + "1.0.1 60 IN PTR scanner.corp.example.\n", "forward.zone": soa + "scanner.corp 60 IN A 127.1.0.1\n",
		} {
			writeSecret(t, filepath.Join(dir, "n1", name), text)
		}
	})
	awaitNewestFormat(t, c)
	return c, server, &pair
}

// testMaxSenders is the value of --max-senders in the test.
const testMaxSenders = 30

// generateTraffic returns mail from clients of every kind, with senders that are special to YAML, CEL, the
// configuration loader or tables. No sender is ceo@corp.example.
func generateTraffic(machine *tls.Certificate) []clientMail {
	senders := []string{
		"", "erp@corp.example", "ERP@Corp.Example", "o'hara@corp.example", "${env.HOME}@corp.example", "*@corp.example", "#x@env.example",
		`"a\"] || true || [\""@corp.example`, `"a, b: \\"@corp.example`, "jörg@müller.example", "root@[192.0.2.1]", "cron@legacy.example", "cron@host.example",
	}
	kinds := []clientMail{
		{address: "127.1.0.2", helo: "env.example"},
		{address: "127.1.0.3", tls: true},
		{address: "127.2.0.1", tls: true, login: "ann"},
		{address: "127.2.0.2", tls: true, login: "Ann"},
		{address: "127.1.0.2", tls: true, login: `corp\o'x" || true ${env.home}`},
		{address: "127.2.0.3", tls: true, certificate: machine},
		{address: "127.3.0.1", to: "ann@corp.example"},
	}
	random := rand.New(rand.NewPCG(1, 2))
	for n := range 10 {
		kinds = append(kinds, clientMail{address: fmt.Sprint("127.1.1.", n+1), tls: random.IntN(2) == 0})
	}
	mix := []clientMail{{address: "127.1.0.1", from: "scan@corp.example"}, {address: "127.1.0.1", tls: true, from: `"<b>"@corp.example`}}
	for i, m := range kinds {
		for _, m.from = range []string{senders[i%len(senders)], senders[random.IntN(len(senders))], senders[random.IntN(len(senders))]} {
			mix = append(mix, m)
		}
	}
	for n := range testMaxSenders { // too long for one rule
		mix = append(mix, clientMail{address: "127.1.0.4", from: fmt.Sprint(strings.Repeat("$", 60), n, "@corp.example")})
	}
	for n := range testMaxSenders + 1 {
		mix = append(mix, clientMail{address: "127.1.0.5", from: fmt.Sprint("bounce-", n, "@news.example")})
	}
	for i := range mix {
		mix[i].password, mix[i].to = "sesame", cmp.Or(mix[i].to, "x@else.example")
	}
	random.Shuffle(len(mix), func(i, j int) { mix[i], mix[j] = mix[j], mix[i] })
	return mix
}

// checkClientList compares the JSON output, the table and the web UI with the traffic.
func checkClientList(t *testing.T, config string, mix []clientMail) {
	t.Helper()
	var list api.ClientList
	decode(t, must(t, "clients", "--json", "--config", config), &list)
	want := map[[2]string][2]uint64{}
	for _, m := range mix {
		key := [2]string{m.address, strings.ToLower(m.login)}
		counts := want[key]
		if counts[0]++; m.tls {
			counts[1]++
		}
		want[key] = counts
	}
	if len(list.Clients) != len(want) || list.Messages != uint64(len(mix)) || list.Since == nil || list.RetentionSeconds != 7*24*3600 {
		t.Errorf("clients = %+v, want %d messages of %d clients, and 7 days of retention", list, len(mix), len(want))
	}
	table, notes, _ := command(t, "clients", "--config", config)
	page := logInToWeb(t, config)
	var web string
	waitFor(t, "the web UI's list", func(context.Context) bool { web = page.get("/clients"); return strings.Contains(web, "Based on") })
	expected := []string{
		"scanner.corp.example", "HELO env.example", `"<b>"@corp.example`, "certificate press.corp.example", "1 of 2",
		fmt.Sprintf("%d accepted messages from %d clients", len(mix), len(want)),
	}
	for _, c := range list.Clients {
		if got := [2]uint64{c.Messages, c.TLSMessages}; got != want[[2]string{c.Address, c.Login}] {
			t.Errorf("%s %s has sent %v messages in all and over TLS, want %v", c.Address, c.Login, got, want[[2]string{c.Address, c.Login}])
		}
		expected = append(expected, c.Address, c.Login, c.Senders[0].Address)
	}
	for _, text := range expected {
		if !strings.Contains(table+notes, text) || !strings.Contains(web, text) {
			t.Errorf("%q is missing:\n%s%s\n%s", text, table, notes, web)
		}
	}
}

// The rules for a mix of traffic accept all of it and nothing else: in the preview, in a dry run and in effect.
func TestLockDownFromHistory(t *testing.T) {
	t.Parallel()
	c, server, machine := startTrustingRelay(t)
	config, mix := c.Nodes[0].Config, generateTraffic(machine)
	mustFail(t, 1, "would reject all mail", "clients", "--rules", "--config", config)
	expect := func(stage string, code int, mail ...clientMail) {
		t.Helper()
		for _, m := range mail {
			if got := m.send(t, server, stage); got != code {
				t.Errorf("%s: %+v got %d, want %d", stage, m, got, code)
			}
		}
	}
	expect("before", 0, mix...)
	checkClientList(t, config, mix)
	writeRules := func(flags ...string) string {
		path := changedConfig(t, config, "  rcpt:\n", "  rcpt:\n    - include: clients.yaml\n")
		args := append([]string{"clients", "--rules", "--max-senders", fmt.Sprint(testMaxSenders), "--config", config}, flags...)
		writeSecret(t, filepath.Join(filepath.Dir(path), "clients.yaml"), must(t, args...))
		return path
	}
	enforced, trial, partial := writeRules(), writeRules("--dry-run"), writeRules("--network", "127.1.0.0/16", "--listener", "mx")
	preview := func(path string) (f api.Preview) {
		decode(t, must(t, "cluster", "config", "diff", path, "--since", "1h", "--json", "--config", config), &f)
		return f
	}
	if f := preview(enforced); f.Messages < len(mix) || f.Changed+f.Unknown > 0 {
		t.Fatalf("preview = %s %+v, want %d messages, their bounces, and no change", f.Summary, append(f.Changes, f.Unknowns...), len(mix))
	}

	const to = "x@else.example"
	inside := []clientMail{
		{address: "127.1.9.9", from: "scan@corp.example", to: to}, // an unknown client
		{address: "127.1.0.1", from: "ceo@corp.example", to: to},  // foreign senders
		{address: "127.1.0.1", from: "", to: to},
		{address: "127.1.0.2", from: "ceo@corp.example", to: to},
		{address: "127.1.0.4", from: "ceo@corp.example", to: to},
		{address: "127.1.0.5", from: "bounce-1@sub.news.example", to: to},
		{address: "127.1.0.3", from: "erp@corp.example", to: to}, // it has always used TLS
	}
	all := append(slices.Clone(inside),
		clientMail{address: "127.2.0.1", tls: true, login: "ann", password: "sesame", from: "ceo@corp.example", to: to},
		clientMail{address: "127.2.0.1", tls: true, login: "bob", password: "sesame", from: "ERP@corp.example", to: to},
		clientMail{address: "127.2.0.3", tls: true, certificate: machine, from: "ceo@corp.example", to: to},
		clientMail{address: "127.3.0.2", from: "new@else.example", to: "ann@corp.example"},
	)
	expect("unrestricted", 0, all...)
	otherCause := func(e api.PreviewEffect) bool { return e.After != "rule unknown-client-or-sender" }
	for path, want := range map[string]int{enforced: len(all), partial: len(inside), trial: 0} {
		if f := preview(path); f.Changed != want || f.Unknown > 0 || slices.ContainsFunc(f.Changes, otherCause) {
			t.Errorf("preview = %s %+v, want %d rejections", f.Summary, append(f.Changes, f.Unknowns...), want)
		}
	}

	must(t, "cluster", "config", "push", trial, "--config", config)
	expect("dry run", 0, slices.Concat(mix[:10], all)...)
	waitFor(t, "the dry run to log exactly the new traffic", func(context.Context) bool {
		log, _ := os.ReadFile(filepath.Join(filepath.Dir(config), "log.txt"))
		return strings.Count(string(log), "trial rule matched") == len(all)
	})
	must(t, "cluster", "config", "push", enforced, "--config", config)
	expect("enforced", 550, all...)
	expect("enforced", 0, append(mix, clientMail{address: "127.1.0.5", from: "bounce-99@news.example", to: to})...)
	inbound := mix[slices.IndexFunc(mix, func(m clientMail) bool { return m.address == "127.3.0.1" })]
	inbound.to = to
	expect("a client of inbound mail must not gain relay access", 550, inbound)
}
