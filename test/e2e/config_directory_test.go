package e2e

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"net/smtp"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/emersion/go-msgauth/dkim"

	"quorumta/bench/harness"
	"quorumta/smtp/smtptest"
)

// directoryConfig signs, routes and authenticates with three files. It takes the smarthost's address.
const directoryConfig = `postmaster: postmaster@corp.example
nets: {loopback: [127.0.0.0/8]}
lookups: [{name: users, file: users}]
logins: [{name: users, password: lookups.users.get(login), plain: true}]
policy: {rcpt: [{name: users, if: 'client.login != ""', do: accept}]}
routers: [{name: aliases, redirect: {files: [tables/aliases]}}, {name: out, hosts: ["%s"]}]
dkim: [{name: ours, selector: '"s1"', key: '"dkim/" + from.domain + ".key"'}]
keep: {free_disk: 500MB}
drain_grace: 1s
`

// directoryVersion is one version of the files of directoryConfig.
type directoryVersion struct {
	password, target string
	key              ed25519.PrivateKey
}

// writeVersion writes the files of version n to dir.
func writeVersion(t *testing.T, dir string, n int) directoryVersion {
	t.Helper()
	v := directoryVersion{
		fmt.Sprint("sesame-", n), fmt.Sprintf("team%d@example.org", n), ed25519.NewKeyFromSeed(bytes.Repeat([]byte{byte(n)}, ed25519.SeedSize)),
	}
	der, err := x509.MarshalPKCS8PrivateKey(v.key)
	if err = errors.Join(err, os.MkdirAll(filepath.Join(dir, "dkim"), 0o700), os.MkdirAll(filepath.Join(dir, "tables"), 0o700)); err != nil {
		t.Fatal(err)
	}
	writeSecret(t, filepath.Join(dir, "dkim/corp.example.key"), string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})))
	writeSecret(t, filepath.Join(dir, "tables/aliases"), "sales@corp.example: "+v.target+"\n")
	writeSecret(t, filepath.Join(dir, "users"), "ann "+v.password+"\n")
	return v
}

// submitAsAnn logs in and sends a message to an alias.
func submitAsAnn(address, password, subject string) error {
	c, err := smtp.Dial(address)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	err = errors.Join(c.StartTLS(&tls.Config{InsecureSkipVerify: true}),
		c.Auth(smtp.PlainAuth("", "ann", password, "127.0.0.1")), c.Mail("ann@corp.example"), c.Rcpt("sales@corp.example"))
	if err != nil {
		return err
	}
	w, err := c.Data()
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(w, "From: ann@corp.example\r\nSubject: %s\r\n\r\nHello\r\n", subject)
	return errors.Join(err, w.Close())
}

// expect checks that the node at address authenticates, routes and signs with the files of v.
func (v directoryVersion) expect(t *testing.T, out *smtptest.NextHop, subject, address string) {
	t.Helper()
	waitFor(t, "the node to accept the message "+subject, func(context.Context) bool { return submitAsAnn(address, v.password, subject) == nil })
	waitFor(t, "the delivery of "+subject, func(context.Context) bool { return len(out.WithSubject(subject)) > 0 })
	got := out.WithSubject(subject)[0]
	record := "v=DKIM1; k=ed25519; p=" + base64.StdEncoding.EncodeToString(v.key.Public().(ed25519.PublicKey))
	signatures, err := dkim.VerifyWithOptions(strings.NewReader(got.Content),
		&dkim.VerifyOptions{LookupTXT: func(string) ([]string, error) { return []string{record}, nil }})
	if err != nil || len(signatures) != 1 || signatures[0].Err != nil || got.To[0] != v.target {
		t.Errorf("%s: %+v (%v), want it signed with the pushed key and sent to %s", subject, got, err, v.target)
	}
}

// Nobody copies a file: a push, a join, a damaged node, a rollback and a restore all get the files from the cluster.
func TestPushedDirectoryReachesEveryNode(t *testing.T) {
	t.Parallel()
	out, dir := &smtptest.NextHop{}, t.TempDir()
	o := harness.ClusterOptions{Nodes: 1, Smarthost: out.Start(t), Edit: func(_ string, config []byte) []byte {
		config = bytes.Replace(config, []byte("tls: offer"), []byte("tls: offer, logins: [users]"), 1)
		return append(config, "logins: [{name: users, password: '\"\"'}]\n"...)
	}}
	c := startCluster(t, o)
	first := c.Nodes[0]
	writeSecret(t, filepath.Join(dir, "quorumta.yaml"), fmt.Sprintf(directoryConfig, o.Smarthost))
	one := writeVersion(t, dir, 1)
	must(t, "cluster", "config", "push", dir, "--config", first.Config)
	one.expect(t, out, "pushed", first.SMTP)
	if diff := must(t, "cluster", "config", "diff", dir, "--config", first.Config); diff != "" {
		t.Errorf("the diff of an unchanged directory is\n%s", diff)
	}

	added := join(t, first, t.TempDir(), basePort(t, first)+2)
	one.expect(t, out, "joined", added.smtp)
	writeSecret(t, filepath.Join(dir, "tables/aliases"), "sales@corp.example: elsewhere@example.net\n")
	preview := must(t, "cluster", "config", "diff", dir, "--since", "1h", "--config", added.config)
	if _, effects, _ := strings.Cut(preview, "WOULD CHANGE"); !strings.Contains(effects, "example.net") {
		t.Errorf("the preview misses the effect of a changed table:\n%s", preview)
	}
	two := writeVersion(t, dir, 2)
	diff := must(t, "cluster", "config", "diff", dir, "--config", added.config)
	if !strings.Contains(diff, "+sales@corp.example: "+two.target) || !strings.Contains(diff, "file users: changed") || strings.Contains(diff, "sesame") {
		t.Errorf("the diff must show the changes but no password:\n%s", diff)
	}
	must(t, "cluster", "config", "push", dir, "--config", added.config)
	two.expect(t, out, "second push", first.SMTP)
	must(t, "cluster", "config", "rollback", "--config", first.Config)

	if err := errors.Join(added.cmd.Process.Signal(syscall.SIGTERM), added.cmd.Wait(),
		os.RemoveAll(filepath.Join(filepath.Dir(added.config), "pushed-files"))); err != nil {
		t.Fatal(err)
	}
	one.expect(t, out, "repaired", serve(t, added.config).smtp)

	var witness struct{ Config string }
	token := strings.TrimSpace(must(t, "cluster", "token", "--config", first.Config))
	decode(t, must(t, "init", "--join", clusterAddress(t, first), "--token", token,
		"--witness", "--dir", t.TempDir(), "--port", fmt.Sprint(basePort(t, first)+3), "--json"), &witness)
	checkHasNoWarnings(t, witness.Config)
	serve(t, witness.Config)
	waitFor(t, "the witness to run the configuration", func(context.Context) bool { return nodesOnLatestConfig(status(t, first.Config)) == "n1 n2 n3 " })
	if _, err := os.Stat(filepath.Join(filepath.Dir(witness.Config), "pushed-files")); err == nil {
		t.Error("the witness has received the files")
	}

	backup := filepath.Join(t.TempDir(), "backup")
	must(t, "cluster", "backup", backup, "--config", first.Config)
	restored := startPreparedCluster(t, o, func(t *testing.T, dir string) {
		must(t, "cluster", "restore", backup, "--config", filepath.Join(dir, "n1", "quorumta.yaml"))
	}).Nodes[0]
	waitFor(t, "the restored configuration", func(context.Context) bool { return nodesOnLatestConfig(status(t, restored.Config)) == "n1 " })
	must(t, "queue", "release", "--restored", "--config", restored.Config)
	one.expect(t, out, "restored", restored.SMTP)
	must(t, "cluster", "config", "rollback", fmt.Sprint(status(t, restored.Config).Configurations[2].Number), "--config", restored.Config)
	two.expect(t, out, "restored history", restored.SMTP)
}
