package e2e

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/smtp"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"quorumta/bench/harness"
	"quorumta/internal/testenv"
	"quorumta/smtp/smtptest"
)

// editedNode is a node whose files a test edits.
type editedNode struct {
	*harness.Node
	t *testing.T
}

func (n editedNode) args(line string) []string {
	return append(strings.Fields(line), "--config", n.Config)
}
func (n editedNode) path(name string) string { return filepath.Join(filepath.Dir(n.Config), name) }

func (n editedNode) read(name string) string {
	n.t.Helper()
	text, err := os.ReadFile(n.path(name))
	if err != nil {
		n.t.Fatal(err)
	}
	return string(text)
}

// prints runs a command, which must succeed and print all of the texts.
func (n editedNode) prints(line string, texts ...string) {
	n.t.Helper()
	stdout, stderr, code := command(n.t, n.args(line)...)
	for _, want := range texts {
		if code != 0 || !strings.Contains(stdout+stderr, want) {
			n.t.Fatalf("%s: status %d, want 0 with %q:\n%s%s", line, code, want, stdout, stderr)
		}
	}
}

func (n editedNode) restart() {
	n.t.Helper()
	n.Kill()
	if err := n.Start(); err != nil {
		n.t.Fatal(err)
	}
	if err := n.WaitReady(n.t.Context()); err != nil {
		n.t.Fatal(err)
	}
}

// awaitMetric waits until a line of the node's metrics matches a pattern, or until none does.
func (n editedNode) awaitMetric(pattern string, present bool) {
	n.t.Helper()
	line := regexp.MustCompile(`(?m)^` + pattern + `$`)
	waitFor(n.t, fmt.Sprint(pattern, " to be ", present), func(context.Context) bool {
		response, err := http.Get("http://" + n.Metrics + "/metrics")
		if err != nil {
			return false
		}
		defer func() { _ = response.Body.Close() }()
		text, err := io.ReadAll(response.Body)
		return err == nil && line.Match(text) == present
	})
}

// startEditedCluster starts nodes that have version 1 of directoryConfig.
func startEditedCluster(t *testing.T, size int, out *smtptest.NextHop) (nodes []editedNode, v directoryVersion) {
	return startEditedClusterWith(t, harness.ClusterOptions{Nodes: size}, out)
}

// startEditedClusterWith is like startEditedCluster, with further options.
func startEditedClusterWith(t *testing.T, o harness.ClusterOptions, out *smtptest.NextHop) (nodes []editedNode, v directoryVersion) {
	dir := t.TempDir()
	o.Smarthost = out.Start(t)
	o.Edit = func(_ string, text []byte) []byte {
		text = bytes.Replace(text, []byte("tls: offer"), []byte("tls: offer, logins: [users]"), 1)
		return append(text, "logins: [{name: users, password: '\"\"'}]\n"...)
	}
	for _, n := range startCluster(t, o).Nodes {
		nodes = append(nodes, editedNode{n, t})
	}
	withDevices := strings.NewReplacer("nets: {", "nets: {devices: {file: devices}, ", `!= ""`, `!= "" || client.ip in nets.devices`)
	writeSecret(t, filepath.Join(dir, "quorumta.yaml"), withDevices.Replace(fmt.Sprintf(directoryConfig, o.Smarthost)))
	writeSecret(t, filepath.Join(dir, "devices"), "10.9.0.0/16\n")
	v = writeVersion(t, dir, 1)
	must(t, nodes[0].args("cluster config push "+dir)...)
	return nodes, v
}

// Rejected edits take effect neither by polling, nor by a reload, another node's change or a restart.
func TestRejectedEditsNeverTakeEffect(t *testing.T) {
	t.Parallel()
	out := &smtptest.NextHop{}
	nodes, v := startEditedClusterWith(t, harness.ClusterOptions{Nodes: 3, LoadEdits: true}, out)
	n, other := nodes[0], nodes[1]
	applied := v
	v.password = "polled"
	writeSecret(t, n.path("users"), "ann polled\n")
	v.expect(t, out, "valid edit", n.SMTP)

	writeSecret(t, n.path("users"), "")
	writeSecret(t, n.path("tables/aliases"), "sales@corp.example: ann@example.org # ticket 7\n")
	writeSecret(t, n.path("dkim/corp.example.key"), "still encrypted\n")
	writeSecret(t, n.path("devices"), "0.0.0.0/0\n::/0\n")
	for _, reason := range []string{"users is now empty", "invalid alias on line 1", "is unusable", "is an open relay"} {
		mustFail(t, 1, reason, n.args("apply")...)
		mustFail(t, 1, reason, n.args("reload")...)
	}
	expectLastGood := func(subject string) {
		t.Helper()
		n.awaitMetric(`quorumta_config_rejected\{.*tables/aliases.*\} 1`, true)
		n.awaitMetric(`quorumta_table_stale\{.*nets.devices.*\} 1`, true)
		v.expect(t, out, subject, n.SMTP)
		if submitAsAnn(n.SMTP, applied.password, subject) == nil {
			t.Fatalf("%s: the replaced password works again", subject)
		}
		expectClosedRelay(t, n.SMTP)
	}
	expectLastGood("polled")
	replaceIn(t, n.Config, "routers: [", "routers: [[")
	replaceIn(t, other.Config, "drain_grace: 1s", "drain_grace: 2s")
	must(t, other.args("apply")...)
	expectLastGood("another node's change")
	replaceIn(t, n.Config, "drain_grace:", "drain_grase:")
	mustFail(t, 1, "a start would use the last accepted", n.args("check")...)
	must(t, n.args("cluster wait --local --spare")...)
	n.restart()
	expectLastGood("restarted")
	n.awaitMetric(`quorumta_config_rejected\{.*quorumta.yaml.*\} 1`, true)
	n.prints("cluster status", "last accepted version of quorumta.yaml", "drain_grase")

	n.Kill()
	n.prints("apply --discard", "saved-edits")
	n.restart()
	applied.expect(t, out, "discarded", n.SMTP)
	n.awaitMetric(`quorumta_(config_rejected|table_stale).* 1`, false)

	writeSecret(t, n.path("tables/aliases"), "")
	must(t, n.args("apply --force")...)
	other.restart()
	applied.target = "sales@corp.example"
	applied.expect(t, out, "forced", other.SMTP)
}

// expectClosedRelay fails if the listener at address accepts a recipient from a client that has not logged in.
func expectClosedRelay(t *testing.T, address string) {
	t.Helper()
	c, err := smtp.Dial(address)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	if c.Mail("someone@example.net") == nil && c.Rcpt("bob@example.org") == nil {
		t.Fatal("the relay is open")
	}
}

// A job that applies one table leaves trials and other nodes' edits alone, and apply reports a next hop's refusal.
func TestTableJobChangesNothingElse(t *testing.T) {
	t.Parallel()
	out := &smtptest.NextHop{}
	nodes, v := startEditedClusterWith(t, harness.ClusterOptions{Nodes: 3, LoadEdits: true}, out)
	job, reloaded, broken := nodes[0], nodes[1], nodes[2]
	replaceIn(t, reloaded.Config, "drain_grace: 1s", "drain_grace: 2s")
	must(t, reloaded.args("reload")...)
	replaceIn(t, broken.Config, "routers: [", "routers: [[")
	key := reloaded.read("mx.key")
	writeSecret(t, reloaded.path("mx.key"), "not renewed\n")
	v.target = "generated@example.org"
	writeSecret(t, job.path("tables/aliases"), "sales@corp.example: "+v.target+"\n")
	for range 2 { // the second run changes nothing
		must(t, job.args("apply tables/aliases")...)
	}
	writeSecret(t, reloaded.path("mx.key"), key)
	broken.restart()
	for n, edit := range map[editedNode]string{reloaded: "drain_grace: 2s", broken: "routers: [["} {
		v.expect(t, out, "through "+n.Name, n.SMTP)
		if text := n.read("quorumta.yaml"); !strings.Contains(text, edit) {
			t.Fatalf("%s has lost the edit %q:\n%s", n.Name, edit, text)
		}
	}

	must(t, reloaded.args("apply --confirm 1h")...)
	writeSecret(t, job.path("tables/aliases"), "sales@corp.example: later@example.org\n")
	mustFail(t, 1, "awaiting confirmation", job.args("apply tables/aliases")...)
	must(t, job.args("cluster config confirm")...)

	replaceIn(t, job.Config, "{name: out,", "{name: out, tls: verify,")
	mustFail(t, 1, "to undo this change, run: quorumta cluster config rollback", job.args("apply --force")...)
}

// A node that would not start again says so, and refuses a planned stop.
func TestNodeThatCannotRestartRefusesToStop(t *testing.T) {
	t.Parallel()
	nodes, _ := startEditedCluster(t, 1, &smtptest.NextHop{})
	n := nodes[0]
	expectRefusal := func(name, text string) {
		t.Helper()
		good := n.read(name)
		writeSecret(t, n.path(name), text)
		mustFail(t, 1, "would not start again", n.args("cluster drain n1")...)
		mustFail(t, 75, "n1 cannot be stopped", n.args("cluster wait --spare --wait 1s")...)
		n.awaitMetric(`quorumta_config_start_blocked.* 1`, true)
		writeSecret(t, n.path(name), good)
		must(t, n.args("cluster wait --spare")...)
	}
	expectRefusal("mx.key", string(testenv.SelfSignedCert(t, "other.example").KeyPEM))
	expectRefusal("n1.pem", "")

	replaceIn(t, n.Config, "\ncluster:\n", "\ncluster:\n  managed_by: files\n")
	must(t, n.args("reload")...)
	expectRefusal("devices", "0.0.0.0/0\n::/0\n")
	expectRefusal("quorumta.yaml", n.read("quorumta.yaml")+"limit: 1\n")
	n.Kill()
	writeSecret(t, n.path("devices"), "0.0.0.0/0\n")
	mustFail(t, 1, "the node would not start", n.args("check")...)
	mustFail(t, 1, "is an open relay", n.args("serve")...)
	writeSecret(t, n.path("devices"), "")
	must(t, n.args("check")...)
	n.restart()
}

// A node's existing errors block neither a change nor its rollback, and excuse no new ones.
func TestOldErrorsBlockNoChange(t *testing.T) {
	t.Parallel()
	nodes, v := startEditedCluster(t, 3, &smtptest.NextHop{})
	n, other := nodes[0], nodes[1]
	expired := testenv.NewCert(t, testenv.CertSpec{Names: []string{"mx.example"}, NotAfter: time.Now().Add(-time.Minute)})
	for _, x := range []editedNode{n, other} {
		writeSecret(t, x.path("mx.pem"), string(expired.CertPEM))
		writeSecret(t, x.path("mx.key"), string(expired.KeyPEM))
	}
	if err := os.Remove(nodes[2].path("mx.key")); err != nil {
		t.Fatal(err)
	}
	mustFail(t, 1, "expired", n.args("check")...)
	writeSecret(t, n.path("users"), "# nobody")
	n.prints("apply users", "expired")
	for _, x := range nodes {
		if submitAsAnn(x.SMTP, v.password, "revoked") == nil {
			t.Errorf("%s accepts the revoked password", x.Name)
		}
	}
	replaceIn(t, n.Config, "drain_grace: 1s", "drain_grace: 2s")
	must(t, n.args("apply")...)
	must(t, other.args("cluster config rollback")...)

	writeSecret(t, n.path("new.pem"), string(expired.CertPEM))
	replaceIn(t, n.Config, "mx.pem", "new.pem")
	mustFail(t, 1, "new.pem", n.args("apply")...)
}

// A standalone node revokes a password despite a broken key and a rejected table.
func TestOldErrorsBlockNoRevocationOnAStandaloneNode(t *testing.T) {
	t.Parallel()
	c := startPreparedCluster(t, harness.ClusterOptions{Nodes: 1, Smarthost: (&smtptest.NextHop{}).Start(t), Edit: func(_ string, text []byte) []byte {
		text = bytes.Replace(text, []byte("tls: offer"), []byte("tls: offer, logins: [users]"), 1)
		return append(text, "lookups: [{name: users, file: users}, {name: access, file: access}]\nlogins: [{name: users, password: lookups.users.get(login), plain: true}]\n"...)
	}}, func(t *testing.T, dir string) {
		writeSecret(t, filepath.Join(dir, "n1", "users"), "ann sesame\n")
		writeSecret(t, filepath.Join(dir, "n1", "access"), "spam.example REJECT\n")
	})
	n := editedNode{c.Nodes[0], t}
	writeSecret(t, n.path("access"), "")
	writeSecret(t, n.path("mx.key"), "not a key\n")
	mustFail(t, 1, "mx.key", n.args("reload")...)
	if err := submitAsAnn(n.SMTP, "sesame", "before"); err != nil {
		t.Fatal(err)
	}
	n.prints("user remove ann", "has reloaded")
	if submitAsAnn(n.SMTP, "sesame", "after") == nil {
		t.Error("the revoked password works")
	}
}

// apply names the everyday mistakes in a directory, and is not confused by harmless ones.
func TestApplyNamesEverydayMistakes(t *testing.T) {
	t.Parallel()
	nodes, _ := startEditedCluster(t, 1, &smtptest.NextHop{})
	n := nodes[0]
	good := n.read("quorumta.yaml")
	writeSecret(t, n.Config, good+"user: no-such-account\n")
	mustFail(t, 1, "no-such-account", n.args("apply --check")...)
	writeSecret(t, n.Config, regexp.MustCompile(`hosts: \["(.*?)"`).ReplaceAllString(good, "hosts: [“${1}”"))
	mustFail(t, 1, "typographic quotes", n.args("apply --check")...)

	text := regexp.MustCompile(`pushed on .*`).ReplaceAllString(good, "$0  ")
	writeSecret(t, n.Config, text+"transports: [{name: isp, smtp: {auth: {hosts: [isp.example], user: relay, password_file: isp.password}}}]\n")
	writeSecret(t, n.path("isp.password"), "# changed in May\nsesame\n")
	replaceIn(t, n.Config, "{name: aliases,", "{name: aliases, if: 'rcpt.domain in hostnames',")
	writeSecret(t, n.path("mx.pem"), n.read("mx.pem"))
	n.prints("apply", "isp.password has more than one line", "uses sales@corp.example only if", "mx.pem has changed, but is not copied")
}

// Every shipped example can be changed with apply on three nodes.
func TestApplyWorksWithEveryExample(t *testing.T) {
	t.Parallel()
	examples, err := filepath.Glob("../../deploy/examples/*/quorumta.yaml")
	if err != nil || len(examples) == 0 {
		t.Fatal("found no examples:", err)
	}
	for _, example := range examples {
		t.Run(filepath.Base(filepath.Dir(example)), func(t *testing.T) {
			nodes := startExampleCluster(t, filepath.Dir(example))
			for i, n := range nodes[:2] { // the second change starts from a directory that the cluster has written
				setting := fmt.Sprintf("submit_wait: 2%ds", i)
				writeSecret(t, n.Config, regexp.MustCompile(`submit_wait: \w+`).ReplaceAllString(n.read("quorumta.yaml"), setting))
				n.prints("apply", "n1 runs", "n2 runs", "n3 runs")
				if text := nodes[2].read("quorumta.yaml"); !strings.Contains(text, setting) {
					t.Fatalf("n3 lacks %q:\n%s", setting, text)
				}
			}
		})
	}
}

// startExampleCluster runs three nodes with the example in dir. They listen on loopback, and can resolve no names.
func startExampleCluster(t *testing.T, dir string) (nodes []editedNode) {
	text, err := os.ReadFile(filepath.Join(dir, "quorumta.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	config := strings.NewReplacer(
		"n1/", "", "RELAY_NAME}", "RELAY_NAME:-relay.example}", "RELAY_ADMIN}", "RELAY_ADMIN:-ops@corp.example}", "RELAY_NETS}", "RELAY_NETS:-10.0.0.0/8}",
		"RELAY_SENDERS}", "RELAY_SENDERS:-corp.example}", "RELAY_PROVIDER}", "RELAY_PROVIDER:-out.example}", "RELAY_USER}", "RELAY_USER:-relay}",
		"RELAY_SECRET}", "RELAY_SECRET:-smarthost.secret}", "/run/clamav/clamd.ctl", `"127.0.0.1:9"`,
	).Replace(exampleNodeSettings.ReplaceAllString(string(text), ""))
	config = regexp.MustCompile(`ldaps://[\w.]+`).ReplaceAllString(config, "ldaps://127.0.0.1:9")
	config = regexp.MustCompile(`(?m)^(next_hop_check|dns): .*\n`).ReplaceAllString(config, "") + "dns: {servers: ['127.0.0.1:9']}\nsubmit_wait: 30s\n"
	address := regexp.MustCompile(`address: "[\d.]*:(\d+)"`)
	c := startPreparedCluster(t, harness.ClusterOptions{Nodes: 3, Edit: func(name string, created []byte) []byte {
		host := 0
		local := address.ReplaceAllStringFunc(config, func(string) string {
			host++
			return fmt.Sprintf(`address: "127.0.0.%d:%s"`, host, address.FindSubmatch(created)[1])
		})
		return []byte("node: " + name + "\n" + strings.TrimSuffix(nodeSettings.FindString(string(created)), "tls:") + local)
	}}, func(t *testing.T, cluster string) {
		pair := testenv.SelfSignedCert(t, "relay.corp.example")
		files := map[string][]byte{
			"connector.pem": pair.CertPEM, "connector.key": pair.KeyPEM, "ad-ca.pem": pair.CertPEM, "machines.pem": pair.CertPEM,
			"ad.password": []byte("sesame\n"), "smarthost.secret": []byte("sesame\n"),
		}
		tables, _ := filepath.Glob(filepath.Join(dir, "*")) // the pattern is valid
		for _, path := range tables {
			if files[filepath.Base(path)], err = os.ReadFile(path); err != nil {
				t.Fatal(err)
			}
		}
		delete(files, "quorumta.yaml")
		for name, content := range files {
			for _, node := range []string{"n1", "n2", "n3"} {
				writeSecret(t, filepath.Join(cluster, node, name), string(content))
			}
		}
	})
	for _, n := range c.Nodes {
		nodes = append(nodes, editedNode{n, t})
	}
	return nodes
}
