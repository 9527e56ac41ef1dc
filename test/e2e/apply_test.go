package e2e

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/bench/harness"
	"quorumta/smtp/smtptest"
)

// replaceIn replaces text in a file, as an administrator's editor would.
func replaceIn(t *testing.T, file, old, text string) {
	t.Helper()
	content, err := os.ReadFile(file)
	if err != nil || !bytes.Contains(content, []byte(old)) {
		t.Fatalf("%s lacks %q (%v):\n%s", file, old, err, content)
	}
	writeSecret(t, file, strings.Replace(string(content), old, text, 1))
}

// Edits on any node reach all nodes, and changes that would undo others or stop mail are refused.
func TestApplyFromAnyNode(t *testing.T) {
	t.Parallel()
	out, dir := &smtptest.NextHop{}, t.TempDir()
	o := harness.ClusterOptions{Nodes: 3, Smarthost: out.Start(t), LoadEdits: true, Edit: func(_ string, text []byte) []byte {
		text = bytes.Replace(text, []byte("tls: offer"), []byte("tls: offer, logins: [users]"), 1)
		return append(text, "logins: [{name: users, password: '\"\"'}]\n"...)
	}}
	nodes := startCluster(t, o).Nodes
	assignLeaders(t, nodes...) // each node then delivers the mail that it accepts, by its own files
	on := func(i int, line string) []string { return append(strings.Fields(line), "--config", nodes[i].Config) }
	file := func(i int, name string) string { return filepath.Join(filepath.Dir(nodes[i].Config), name) }
	prints := func(args []string, want string) {
		t.Helper()
		if stdout, stderr, code := command(t, args...); code != 0 || !strings.Contains(stdout+stderr, want) {
			t.Fatalf("%q: status %d, want 0 with %q:\n%s%s", args, code, want, stdout, stderr)
		}
	}
	writeSecret(t, filepath.Join(dir, "quorumta.yaml"), fmt.Sprintf(directoryConfig, o.Smarthost))
	one := writeVersion(t, dir, 1)
	must(t, on(0, "cluster config push "+dir)...)
	export := filepath.Join(t.TempDir(), "export")
	must(t, on(0, "cluster config export "+export)...)

	two := writeVersion(t, file(1, "."), 2)
	prints(on(1, "reload"), "not applied to the cluster: dkim/corp.example.key, tables/aliases, users")
	prints(on(0, "cluster status"), "n2: edits not applied")
	one.expect(t, out, "not applied", nodes[2].SMTP)
	replaceIn(t, file(2, "tables/aliases"), "team1", "unfinished")
	prints(on(1, "apply"), "/tables/aliases; review and delete them (n3)")
	two.expect(t, out, "applied", nodes[2].SMTP)
	prints(on(2, "apply"), "NOT IN EFFECT")
	prints(on(2, "cluster config list"), "file tables/aliases")

	mustFail(t, 1, "out of date", on(0, "cluster config push "+export)...)
	mustFail(t, 1, "revoked credentials of ann", on(0, "cluster config push "+dir)...)
	mustFail(t, 1, "revoked credentials of ann", on(0, "cluster config rollback")...)
	prints(on(0, "cluster config rollback --keep-users"), "undid configuration")
	one.password = two.password
	one.expect(t, out, "rolled back", nodes[1].SMTP)

	if err := os.Rename(file(0, "dkim/corp.example.key"), file(0, "dkim/other.example.key")); err != nil {
		t.Fatal(err)
	}
	mustFail(t, 1, "dkim/corp.example.key would be removed", on(0, "apply")...)
	writeSecret(t, file(0, "dkim/corp.example.key"), "still encrypted\n")
	mustFail(t, 1, "dkim/corp.example.key is unusable", on(0, "apply")...)
	writeSecret(t, file(0, "tables/aliases"), "")
	mustFail(t, 1, "tables/aliases is now empty", on(0, "apply tables/aliases")...)
	one.target = "generated@example.org"
	writeSecret(t, file(0, "tables/aliases"), "sales@corp.example: "+one.target+"\n")
	must(t, on(0, "apply tables/aliases")...)
	replaceIn(t, nodes[0].Config, "routers: [", "routers: [[")
	must(t, on(0, "apply --discard")...)
	one.expect(t, out, "discarded", nodes[0].SMTP)

	buffer, err := os.ReadFile(nodes[0].Config)
	if err != nil {
		t.Fatal(err)
	}
	replaceIn(t, nodes[1].Config, "drain_grace: 1s", "drain_grace: 2s")
	prints(on(1, "apply"), "+drain_grace: 2s")
	writeSecret(t, nodes[0].Config, string(buffer))
	mustFail(t, 1, "saved from an older version", on(0, "apply")...)
	must(t, on(0, "apply --discard")...)

	replaceIn(t, nodes[0].Config, "\nlisteners:", "\nshared: [listeners]\nlisteners:")
	mustFail(t, 1, "cannot listen on "+nodes[0].SMTP, on(0, "apply")...)
	others := fmt.Sprintf("- {name: b, address: %q, nodes: [n2], proxy: loopback}\n  - {name: c, address: %q, nodes: [n3]}\n  ", nodes[1].SMTP, nodes[2].SMTP)
	replaceIn(t, nodes[0].Config, "- {name: mx,", others+"- {name: mx, nodes: [n1],")
	mustFail(t, 1, "sharing these settings changes them", on(0, "apply")...)
	must(t, on(0, "apply --force")...)
	replaceIn(t, nodes[2].Config, ", proxy: loopback", "")
	mustFail(t, 1, "listener b loses its proxy setting", on(2, "apply")...)
	one.expect(t, out, "shared listeners", nodes[0].SMTP)
}
