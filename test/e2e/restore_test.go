package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/bench/harness"
	"quorumta/smtp/smtptest"
)

// A node that has never stored a configuration is restored with its settings, and passes them on to a joining node.
func TestRestoreWithOneCommand(t *testing.T) {
	t.Parallel()
	hop := &smtptest.NextHop{}
	settings := `transports:
  - {name: a, smtp: {auth: {user: a, password_file: relay.password, hosts: ["127.0.0.1:587"]}}}
routers:
  - {name: teams, if: rcpt.domain == "corp.example", redirect: {files: [teams]}}
  - {name: rest, hosts: ["` + hop.Start(t) + `"]}
`
	write := func(path, text string) {
		t.Helper()
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	read := func(path string) string {
		text, _ := os.ReadFile(path)
		return string(text)
	}
	edit := func(_ string, config []byte) []byte { return routing.ReplaceAllLiteral(config, []byte(settings)) }
	old := startPreparedCluster(t, harness.ClusterOptions{Nodes: 1, Edit: edit}, func(_ *testing.T, dir string) {
		write(filepath.Join(dir, "n1", "teams"), "team: carol@else.example\n")
		write(filepath.Join(dir, "n1", "relay.password"), "plum-7731\n")
	}).Nodes[0]
	dir := t.TempDir()
	must(t, "cluster", "backup", dir+"/full", "--with-secrets", "--config", old.Config)
	write(old.Config, replaceOnce(t, read(old.Config),
		"transports:\n", "transports:\n  - {name: b, smtp: {auth: {user: b, password: pear-1, hosts: ['127.0.0.1:587']}}}\n"))
	must(t, "reload", "--config", old.Config)
	if out := must(t, "cluster", "backup", dir+"/plain", "--json", "--config", old.Config); !strings.Contains(out, "relay.password (secret") ||
		!strings.Contains(out, "auth[0].password (secret") {
		t.Errorf("the backup printed %s, want both secrets among the omissions", out)
	}
	port := basePort(t, old)
	old.Kill()
	restore := func(name string) []string {
		return []string{"init", "--restore", dir + "/" + name, "--dir", dir + "/from-" + name, "--port", fmt.Sprint(port)}
	}

	mustFail(t, 1, "install them and run the command again", restore("plain")...)
	if read(dir+"/from-plain/n1/quorumta.yaml") != "" {
		t.Error("an incomplete restore has left a configuration with which a node can start")
	}
	write(dir+"/from-plain/n1/relay.password", "other\n")
	mustFail(t, 1, "you must supply the secrets", restore("plain")...)
	if strings.Contains(read(dir+"/plain"), "pear-1") {
		t.Error("the backup has a password that was never pushed")
	}

	twice(t, append(restore("full"), "--ensure")...)
	restored := &harness.Node{Config: dir + "/from-full/n1/quorumta.yaml"}
	for _, key := range []string{"ca.key", "n1.key", "mx.key"} {
		if read(dir+"/from-full/n1/"+key) == read(filepath.Join(filepath.Dir(old.Config), key)) {
			t.Errorf("the backup has %s", key)
		}
	}
	serve(t, restored.Config)
	must(t, "cluster", "wait", "--config", restored.Config)
	if err := testSubmit(old.SMTP, "me@client.example", "team@corp.example", "Subject: restored\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the message", func(context.Context) bool { return len(hop.WithSubject("restored")) > 0 })
	if to := hop.WithSubject("restored")[0].To; to[0] != "carol@else.example" {
		t.Errorf("the message went to %v, want the alias's target", to)
	}
	join(t, restored, dir, port+2)
	waitFor(t, "the joined node's password", func(context.Context) bool { return read(dir+"/n2/relay.password") == "plum-7731\n" })
}

// A restore onto a file with shorter retention keeps the backup's, and a later reduction needs no restart.
func TestRetentionSurvivesARestore(t *testing.T) {
	t.Parallel()
	retain := func(_ string, config []byte) []byte {
		return []byte(replaceOnce(t, string(config), "keep: {", "keep: {content: 2d, "))
	}
	old := startCluster(t, harness.ClusterOptions{Nodes: 1, Edit: retain}).Nodes[0]
	var file string
	waitFor(t, "the stored limits", func(context.Context) bool {
		file = filepath.Join(t.TempDir(), "backup")
		must(t, "cluster", "backup", file, "--config", old.Config)
		return strings.Contains(must(t, "cluster", "inspect", file, "--json"), `"retention"`)
	})
	n := startPreparedCluster(t, harness.ClusterOptions{Nodes: 1}, func(t *testing.T, dir string) {
		must(t, "cluster", "restore", file, "--config", filepath.Join(dir, "n1", "quorumta.yaml"))
	}).Nodes[0]
	awaitAudit := func(text string) {
		waitFor(t, text, func(context.Context) bool {
			return strings.Contains(must(t, "audit", "--json", "--config", n.Config), text)
		})
	}
	awaitAudit("from 2d to 0s; the restored limit applies")
	text, err := os.ReadFile(n.Config)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(n.Config, []byte(replaceOnce(t, string(text), "keep: {", "keep: {content: 1d, audit: 1h, ")), 0o600); err != nil {
		t.Fatal(err)
	}
	must(t, "reload", "--config", n.Config)
	awaitAudit("from 2d to 1d")
	awaitAudit("retention reduction scheduled")
}
