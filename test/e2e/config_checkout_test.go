package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/bench/harness"
	"quorumta/config"
	"quorumta/smtp/smtptest"
)

// checkOut exports the configuration of a node, and returns a directory with what Git on Windows would make of that.
func checkOut(t *testing.T, nodeConfig string) string {
	t.Helper()
	export := filepath.Join(t.TempDir(), "export")
	must(t, "cluster", "config", "export", export, "--config", nodeConfig)
	checkout := t.TempDir()
	err := fs.WalkDir(os.DirFS(export), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() || config.IsKeptOutOfGit(os.DirFS(export), name) {
			return err
		}
		text, err := os.ReadFile(filepath.Join(export, name))
		path := filepath.Join(checkout, name)
		return errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, bytes.ReplaceAll(text, []byte("\n"), []byte("\r\n")), 0o644))
	})
	if err != nil {
		t.Fatal(err)
	}
	return checkout
}

// A checkout has no secrets, and the cluster keeps its own without revealing them.
func TestCheckoutWithoutSecrets(t *testing.T) {
	t.Parallel()
	out, dir := &smtptest.NextHop{}, t.TempDir()
	o := harness.ClusterOptions{Nodes: 3, Smarthost: out.Start(t), Edit: func(_ string, text []byte) []byte {
		text = bytes.Replace(text, []byte("tls: offer"), []byte("tls: offer, logins: [users]"), 1)
		return append(text, "logins: [{name: users, password: '\"\"'}]\n"...)
	}}
	nodes := startCluster(t, o).Nodes
	on := func(i int, args ...string) []string { return append(args, "--config", nodes[i].Config) }
	onConfig := func(i int, args ...string) []string { return on(i, append([]string{"cluster", "config"}, args...)...) }
	settings := strings.Replace(fmt.Sprintf(directoryConfig, o.Smarthost),
		"file: users}", "file: users}, {name: tokens, file: partners}, {name: empty, folder: empty}", 1)
	writeSecret(t, filepath.Join(dir, "quorumta.yaml"), settings+"lists: {blocked: {file: blocked}}\n")
	writeSecret(t, filepath.Join(dir, "partners"), "shop sesame\n")
	writeSecret(t, filepath.Join(dir, "blocked"), "*@spam.example\n") // a defect
	if err := os.Mkdir(filepath.Join(dir, "empty"), 0o700); err != nil {
		t.Fatal(err)
	}
	one := writeVersion(t, dir, 1)
	must(t, onConfig(0, "push", dir, "--force")...)

	checkout := checkOut(t, nodes[1].Config)
	main := filepath.Join(checkout, "quorumta.yaml")
	must(t, "check", "--config", main)
	must(t, onConfig(2, "diff", checkout, "--exit-code")...)
	if said := must(t, onConfig(2, "push", checkout)...); !strings.Contains(said, "nothing new was stored") {
		t.Errorf("the push of an unchanged checkout prints:\n%s", said)
	}
	replaceIn(t, main, "drain_grace: 1s", "pushed_files: "+strings.Repeat("0", 32)+"\ndrain_grace: 1s") // as in the export of an older version
	must(t, "check", "--config", main)
	mustFail(t, 1, "the checkout lacks users", "user", "add", "ben", "--generate", "--dir", checkout)

	for _, x := range []struct{ old, text, want string }{
		{"file: users}", "file: others}", "the cluster has no secret with this path"},
		{"file: blocked}", "file: users}", "users is a secret"},
		{"file: blocked}", "file: dkim/corp.example.key}", "corp.example.key is a secret"},
		{"file: blocked}", "file: " + filepath.Join(filepath.Dir(nodes[0].Config), "users") + "}", "users is a secret"},
		{"file: users}", "file: users, form: nets}", "users is a secret"},
		{`'client.login != ""'`, `'lookups.users.get("ann") != ""'`, "users is a secret"},
	} {
		replaceIn(t, main, x.old, x.text)
		mustFail(t, 1, x.want, onConfig(0, "push", checkout, "--force")...)
		text, err := os.ReadFile(main)
		if err != nil {
			t.Fatal(err)
		}
		at := bytes.LastIndex(text, []byte(x.text))
		writeSecret(t, main, string(text[:at])+x.old+string(text[at+len(x.text):]))
	}

	one.expect(t, out, "before", nodes[0].SMTP)
	replaceIn(t, filepath.Join(checkout, "tables/aliases"), "team1", "moved")
	replaceIn(t, main, "drain_grace: 1s", "drain_grace: 2s")
	for _, flag := range []string{"--check", "--reason=commit 1a2b3c"} {
		said := must(t, onConfig(2, "push", checkout, "--force", flag)...)
		if !strings.Contains(said, "+drain_grace: 2s") || !strings.Contains(said, "+sales@corp.example: moved@") || !strings.Contains(said, "preview:") {
			t.Errorf("push %s must print the changes and their preview:\n%s", flag, said)
		}
	}
	one.target = "moved@example.org"
	one.expect(t, out, "kept", nodes[1].SMTP)
	for _, args := range [][]string{onConfig(0, "list"), on(0, "audit")} {
		waitFor(t, "the reason", func(context.Context) bool { return strings.Contains(must(t, args...), "commit 1a2b3c") })
	}

	export := filepath.Join(t.TempDir(), "export")
	must(t, onConfig(0, "export", export)...)
	one.password = "replaced"
	writeSecret(t, filepath.Join(checkout, "users"), "ann replaced\n")
	must(t, onConfig(0, "push", checkout)...)
	one.expect(t, out, "replaced", nodes[2].SMTP)
	replaceIn(t, filepath.Join(export, "quorumta.yaml"), "drain_grace: 2s", "drain_grace: 3s")
	mustFail(t, 1, "out of date", onConfig(0, "push", export)...)
	if err := os.Remove(filepath.Join(export, "users")); err != nil {
		t.Fatal(err)
	}
	must(t, onConfig(0, "push", export)...) // it lacks the only file that has changed
	one.expect(t, out, "older export", nodes[2].SMTP)
}

// Before its first version, a cluster takes the secrets from the nodes' directories.
func TestCheckoutOfAClusterWithoutVersions(t *testing.T) {
	t.Parallel()
	o := harness.ClusterOptions{Nodes: 1, Smarthost: (&smtptest.NextHop{}).Start(t), Edit: func(_ string, text []byte) []byte {
		return append(text, "transports: [{name: isp, smtp: {auth: {hosts: [relay.test], user: relay, password_file: isp}}}]\n"...)
	}}
	node := startPreparedCluster(t, o, func(t *testing.T, dir string) { writeSecret(t, filepath.Join(dir, "n1", "isp"), "sesame\n") }).Nodes[0]
	checkout := checkOut(t, node.Config)
	must(t, "cluster", "config", "diff", checkout, "--exit-code", "--config", node.Config)
	must(t, "cluster", "config", "push", checkout, "--config", node.Config)
	if text, err := os.ReadFile(filepath.Join(filepath.Dir(node.Config), "isp")); string(text) != "sesame\n" {
		t.Errorf("after the push, the password is %q (%v)", text, err)
	}
}

// A refused apply says whether the node has loaded an edited table, and a mistyped entry keeps its previous version.
func TestApplyOfATableWithAnInvalidLine(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, harness.ClusterOptions{Nodes: 3, Smarthost: (&smtptest.NextHop{}).Start(t), LoadEdits: true}).Nodes
	apply := []string{"apply", "--config", nodes[0].Config}
	table := filepath.Join(filepath.Dir(nodes[0].Config), "clients")
	writeSecret(t, table, "10.1.2.3 REJECT\n10.1.0.0/16 OK\n")
	replaceIn(t, nodes[0].Config, "\nlisteners:", "\nlookups: [{name: clients, file: clients, form: nets}]\nlisteners:")
	must(t, apply...)

	writeSecret(t, table, "10.1.2.3/8 REJECT\n10.1.0.0/16 OK\n")
	mustFail(t, 1, "nothing was applied", apply...)
	if rejected := status(t, nodes[0].Config).Nodes[0].Configuration.Rejected; len(rejected) != 1 || rejected[0].File != "clients" {
		t.Errorf("the node rejects %v, want the edit of the table", rejected)
	}
	mustFail(t, 1, "clients has become invalid on line 1", append(apply, "clients")...)

	writeSecret(t, table, "10.1.2.3 REJECT\n10.1.0.0/16 OK\n10.2.2.3/8 OK\n10.3.0.0/16 OK\n")
	mustFail(t, 1, "this node already uses its edited clients", apply...)
}
