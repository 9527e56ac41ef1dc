package e2e

import (
	"context"
	"crypto/ed25519"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/internal/formatversion"
	"quorumta/internal/testenv"
)

// lenientRelease is the last release that only warned about defects.
var lenientRelease = testenv.Release{Commit: "721ca739", FormatVersion: 13}

// The parts of a configuration that has every kind of defect, and every key whose default has changed since
// lenientRelease. PORT stands for the port of the next hop that gets all mail except the load.
const (
	staffRule   = `    - {name: staff, if: sender.domain == "staff.example", do: accept}` + "\n"
	faultyRules = `    - {name: listed, if: sender in lists.blocked, do: reject}
    - {name: lab, if: client.helo.endsWith(".lab.example"), do: reject}
    - {name: office, if: client.ip in nets.office, do: accept}
    - {name: loopback, if: client.ip in nets.loopback, do: accept}
    - {name: late, if: 'client.ip in nets.loopback && rcpt.domain == "rival.example"', do: reject}
` + staffRule
	faultyRouters = `  - {name: aliases, redirect: {files: [aliases]}}
  - {name: wildcard, if: 'rcpt.domain in ["*.bank.example"]', hosts: ["127.0.0.1:PORT"], tls: require}
  - {name: provider, if: rcpt.domain == "corp.example", hosts: ["127.0.0.1:PORT"], transport: login, tls: verify}
  - {name: partner, if: rcpt.domain == "gone.example", hosts: ["localhost:PORT"], transport: login, tls: verify}
  - {name: customer, if: rcpt.domain == "customer.example", hosts: ["127.0.0.1:PORT"], transport: pinned}
`
	deadRouter     = `  - {name: bank, if: rcpt.domain == "bank.example", hosts: ["127.0.0.1:PORT"], tls: require}` + "\n"
	faultySections = `lists: {blocked: {file: blocked}}
filters: [{name: virus, if: sender.domain == "staging.example", clamd: "127.0.0.1:PORT"}]
rewrites: [{name: one, if: sender.domain == "staging.example", to: '"relay@corp.example"'}]
dkim: [{name: ours, selector: '"s1"', key: '"dkim.pem"'}]
logins: [{name: people, ldap: {servers: ["ldap://127.0.0.1:PORT"], ca: hop.pem, dn: "uid=%u,dc=corp"}}]
transports:
  - {name: smtp, smtp: {}}
  - {name: login, smtp: {tls: {ca: hop.pem}, auth: {user: relay, password_file: hop.password}}}
  - {name: pinned, smtp: {tls: {ca: hop.pem}}}
`
)

// inheritedDefects has a part of the description of each defect in that configuration.
var inheritedDefects = []string{
	"listener mx is an open relay", "with 172.16.0.0/12", "rule late never applies", "router bank is never used",
	`"*.bank.example" never matches`, "filter virus stops no mail", "rewrite rule one also replaces every recipient",
	"can send the credentials of transport login", "blocked:2:", "office:2:",
}

// faultyCluster is a cluster that lenientRelease has set up with that configuration.
type faultyCluster struct {
	*harness.Trial
	hop *deferringHop
	// writeFiles puts the tables and keys in a node's directory.
	writeFiles func(node string)
}

func startFaultyCluster(t *testing.T, program string) faultyCluster {
	t.Helper()
	cert := testenv.SelfSignedCert(t, "127.0.0.1", "localhost")
	hop := newDeferringHop()
	hop.TLS = cert.Config()
	hop.OnLogin = func(_, password string) error { return loginReply(password == "sesame") }
	_, port, _ := strings.Cut(hop.Start(t), ":")
	signingKey := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	files := map[string]string{
		"office": "10.0.0.0/8\n!10.1.2.3\n", "blocked": "old@spam.example\n*@spam.example\n", "aliases": "info ann@corp.example\n",
		"hop.pem": string(cert.CertPEM), "hop.password": "sesame\n", "dkim.pem": string(testenv.NewCert(t, testenv.CertSpec{Key: signingKey}).KeyPEM),
	}
	dir := filepath.Join(t.TempDir(), "cluster")
	writeFiles := func(node string) {
		if err := os.MkdirAll(filepath.Join(dir, node), 0o700); err != nil {
			t.Fatal(err)
		}
		for name, text := range files {
			writeSecret(t, filepath.Join(dir, node, name), text)
		}
	}
	edit := func(node string, config []byte) []byte {
		if strings.Contains(string(config), "name: bank") { // a joining node has inherited the settings
			return config
		}
		writeFiles(node)
		writeSecret(t, filepath.Join(dir, node, "quorumta.yaml.undo"), string(config))
		text := regexp.MustCompile(`(?m)^(retry_limits|outage_wait|next_hop_check):.*\n`).ReplaceAllString(string(config), "")
		text = replaceOnce(t, text, " failed: 7d,", "")
		text = replaceOnce(t, text, "loopback: [", "office: {file: office}\n  loopback: [172.0.0.0/8, ")
		text = replaceOnce(t, text, "    - {name: loopback, if: client.ip in nets.loopback, do: accept}\n", faultyRules)
		text = replaceOnce(t, text, "  - {name: smarthost,", faultyRouters+"  - {name: smarthost,")
		text = replaceOnce(t, text, "\nretry:\n", "\n"+deadRouter+faultySections+"next_hop_check: {}\nretry:\n")
		return shortDrain(node, []byte(strings.ReplaceAll(text, "PORT", port)))
	}
	c := faultyCluster{startTrialWith(t, program, harness.TrialOptions{Dir: dir, Nodes: 3, Edit: edit}), hop, writeFiles}
	c.awaitFormat(t, lenientRelease.FormatVersion)
	return c
}

// A cluster that has every defect is upgraded with all nodes stopped. Its defects stop nothing, and no mail is lost.
func TestUpgradeWithDefects(t *testing.T) {
	testenv.SkipIfShort(t, "starts nodes")
	old := os.Getenv("COMPAT_REFUSED_PROGRAM")
	if old == "" {
		old = buildRelease(t, lenientRelease.Commit)
	}
	t.Parallel()
	for name, stored := range map[string]bool{"stored version": true, "local files": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			upgradeWithDefects(t, old, stored)
		})
	}
}

func upgradeWithDefects(t *testing.T, old string, stored bool) {
	c := startFaultyCluster(t, old)
	nodes := slices.Clone(c.Cluster.Nodes)
	first, last := nodes[0], nodes[2]
	if stored {
		eventually(t, first, "apply")
	}
	submitTo(t, last, "bad@corp.example", "Subject: dead letter\r\n\r\nx", "bad@customer.example")
	awaitOneDeadLetter(t, last)
	var shared []string // each node leads the shard of one message
	for _, n := range nodes {
		shared = append(shared, submitTo(t, n, "me@corp.example", "Subject: shared\r\n\r\nx", "later@gone.example", "later@customer.example"))
	}
	c.Cluster.SetBinary(binary)
	if err := errors.Join(c.Cluster.Stop(t.Context()), c.Cluster.Start(t.Context())); err != nil {
		t.Fatal(err)
	}
	c.awaitFormat(t, formatversion.Released)
	traffic := startSteadyLoad(t, c.Trial, load.Options{Sessions: 6, Rate: 50, Size: 1000})
	expectDefects(t, first, "n1, n2, n3")
	sendTwiceWithSendmail(t, last)
	if !stored {
		c.writeFiles("n4")
	}
	c.join(t, "n4")
	c.changeSettings(t, first, last)

	traffic.awaitMail(t)
	expectDefects(t, last, "n1, n2, n3, n4")
	finishUpgrade(t, last)
	c.awaitFormat(t, formatversion.Newest)
	must(t, "queue", "bounce", "--domain", "gone.example", "--config", last.Config)
	awaitOneDeadLetter(t, first)

	replaceIn(t, last.Config, staffRule, "")
	must(t, "apply", "--config", last.Config) // correcting one defect does not make another one new
	submitTo(t, last, "me@corp.example", "Subject: not an alias\r\n\r\nx", "info@customer.example")
	c.hop.open.Store(true)
	eventually(t, first, "queue", "retry", "--all")
	traffic.verify(t)
	var got []string
	for _, m := range c.hop.Messages() {
		got = append(got, m.To...)
	}
	slices.Sort(got)
	want := slices.Concat(
		slices.Repeat([]string{"cron@customer.example"}, 2),
		[]string{"info@customer.example"},
		slices.Repeat([]string{"later@customer.example"}, len(shared)),
		slices.Repeat([]string{"me@corp.example"}, len(shared)), // the bounces
	)
	if !slices.Equal(got, want) {
		t.Errorf("delivered to %q, want %q", got, want)
	}
}

// awaitFormat waits until every node has enabled a format version.
func (c faultyCluster) awaitFormat(t *testing.T, level int) {
	t.Helper()
	for _, n := range c.Cluster.Nodes {
		waitFor(t, "the format version on "+n.Name, func(ctx context.Context) bool {
			var u upgrade
			return n.Query(ctx, &u, "cluster", "upgrade", "status") == nil && u.Level == level
		})
	}
}

// join adds a node and waits until it is ready.
func (c faultyCluster) join(t *testing.T, name string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	n, err := c.Cluster.Join(ctx, name, "")
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	if err := n.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}
}

// changeSettings has a new defect refused, applies an unrelated change on each of two nodes, and rolls each back.
func (c faultyCluster) changeSettings(t *testing.T, first, other *harness.Node) {
	t.Helper()
	const added = `  - {name: vault, if: rcpt.domain == "vault.example", mx: {}, tls: require}` + "\n"
	replaceIn(t, first.Config, "  - {name: bank,", added+"  - {name: bank,")
	expectMentions(t, first, "apply", 1, "router vault is never used", 1)
	replaceIn(t, first.Config, added, "")

	const before, after = "F 2h 15m", "F 2h 14m"
	for _, n := range []*harness.Node{first, other} {
		replaceIn(t, n.Config, before, after)
		c.runEverywhere(t, n, after, "apply")
		c.runEverywhere(t, first, before, "cluster", "config", "rollback")
	}
}

// runEverywhere runs a command with the release of a node, and waits until the configuration of every node has the text.
func (c faultyCluster) runEverywhere(t *testing.T, n *harness.Node, text string, args ...string) {
	t.Helper()
	if out, err := n.Command(t.Context(), args...); err != nil {
		t.Fatalf("on %s: %v\n%s", n.Name, err, out)
	}
	for _, n := range c.Cluster.Nodes {
		waitFor(t, text+" on "+n.Name, func(context.Context) bool {
			config, _ := os.ReadFile(n.Config)
			return strings.Contains(string(config), text)
		})
	}
}

// expectDefects waits until the cluster status lists each inherited defect for the given nodes.
func expectDefects(t *testing.T, n *harness.Node, nodes string) {
	t.Helper()
	var status string
	prefix := "DEFECT in the configuration of " + nodes + ": "
	waitFor(t, "defects on "+nodes, func(context.Context) bool {
		status, _, _ = command(t, "cluster", "status", "--config", n.Config)
		return strings.Contains(status, prefix)
	})
	for _, defect := range inheritedDefects {
		if !regexp.MustCompile(prefix + ".*" + regexp.QuoteMeta(defect)).MatchString(status) {
			t.Errorf("the status lacks the defect %q:\n%s", defect, status)
		}
	}
}

func awaitOneDeadLetter(t *testing.T, n *harness.Node) {
	t.Helper()
	waitFor(t, "the dead letter", func(ctx context.Context) bool {
		var found api.DeadLetters
		return n.Query(ctx, &found, "queue", "dead-letters") == nil && found.Total == 1
	})
}

// sendTwiceWithSendmail submits the same text to a node with two invocations of the current sendmail.
func sendTwiceWithSendmail(t *testing.T, n *harness.Node) {
	t.Helper()
	dir := t.TempDir()
	program := filepath.Join(dir, "sendmail")
	if err := os.Symlink(binary, program); err != nil {
		t.Fatal(err)
	}
	client := filepath.Join(dir, "client.yaml")
	writeSecret(t, client, "nodes: [\""+n.SMTP+"\"]\ndomain: corp.example\n")
	for range 2 {
		cmd := exec.CommandContext(t.Context(), program, "-t")
		cmd.Env = append(os.Environ(), "QUORUMTA_CLIENT="+client)
		cmd.Stdin = strings.NewReader("To: cron@customer.example\nMessage-ID: <fixed@corp.example>\n\nx\n")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("sendmail through %s: %v: %s", n.Name, err, out)
		}
	}
}
