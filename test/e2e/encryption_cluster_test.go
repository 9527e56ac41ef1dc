package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/bench/harness"
	"quorumta/smtp/smtptest"
)

// keyFileOf returns the path of a node's key file.
func keyFileOf(config string) string { return filepath.Join(filepath.Dir(config), "encryption.keys") }

// installKeys writes a node's key file, and names it in the node's configuration.
func installKeys(t *testing.T, config string, lines ...string) {
	t.Helper()
	writeSecret(t, keyFileOf(config), strings.Join(lines, "\n"))
	if text := fileText(t, config); !strings.Contains(text, "encryption:") {
		writeSecret(t, config, "encryption: {key_file: encryption.keys}\n"+text)
	}
}

// fileText returns the content of a file.
func fileText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// generateKey returns a new key and its ID.
func generateKey(t *testing.T) (k struct{ Key, ID string }) {
	t.Helper()
	decode(t, must(t, "encryption", "new-key", "-", "--json"), &k)
	return k
}

// awaitActiveKey waits until the nodes use a key.
func awaitActiveKey(t *testing.T, id string, nodes ...*harness.Node) {
	t.Helper()
	for _, n := range nodes {
		waitFor(t, "the key to be active on "+n.Name, func(ctx context.Context) bool {
			var s api.Status
			return n.Query(ctx, &s, "cluster", "status") == nil && s.Encryption != nil && s.Encryption.Active == id
		})
	}
}

// expectFailure runs a command that must fail with the text in its error.
func expectFailure(t *testing.T, text string, args ...string) {
	t.Helper()
	if _, errs, status := command(t, args...); status == 0 || !strings.Contains(errs, text) {
		t.Errorf("%v: status %d: %s; want a failure with %q", args, status, errs, text)
	}
}

// inlineSecretConfig has a password in its text. It takes the smarthost's address.
const inlineSecretConfig = `postmaster: postmaster@corp.example
nets: {loopback: [127.0.0.0/8]}
logins: [{name: users, password: '"inline-sesame"', plain: true}]
policy: {rcpt: [{name: all, if: client.ip in nets.loopback, do: accept}]}
routers: [{name: out, hosts: ["%s"]}]
keep: {free_disk: 500MB}
drain_grace: 1s
`

// Encryption is turned on in a cluster whose witness has a pushed password. Then a node gets a wrong key.
func TestEncryptionKeysInARunningCluster(t *testing.T) {
	t.Parallel()
	hop := newDeferringHop()
	o := harness.ClusterOptions{Nodes: 2, Smarthost: hop.Start(t)}
	c, key, pushed := startCluster(t, o), generateKey(t), filepath.Join(t.TempDir(), "pushed.yaml")
	witness, err := c.Join(t.Context(), "n3", "", "--witness")
	if err == nil {
		err = witness.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	first, second := c.Nodes[0], c.Nodes[1]
	waitFor(t, "the witness to vote", func(ctx context.Context) bool {
		var s harness.ClusterStatus
		err := first.Query(ctx, &s, "cluster", "status")
		votes, _ := s.CountReplicas(witness.Name)
		return err == nil && votes == len(s.Shards)
	})
	writeSecret(t, pushed, fmt.Sprintf(inlineSecretConfig, o.Smarthost))
	must(t, "cluster", "config", "push", pushed, "--config", first.Config)
	credentials := t.TempDir()
	for from, to := range map[string]string{"ca.pem": "ca.pem", "n3.pem": "admin.pem", "n3.key": "admin.key"} {
		writeSecret(t, filepath.Join(credentials, to), fileText(t, filepath.Join(filepath.Dir(witness.Config), from)))
	}
	asWitness := []string{"queue", "count", "--admin", first.Admin, "--credentials", credentials}
	if must(t, asWitness...); !strings.Contains(fileText(t, witness.Config), "inline-sesame") {
		t.Fatal("the push has not reached the witness")
	}

	for _, n := range c.Nodes[:2] {
		installKeys(t, n.Config, key.Key)
		must(t, "reload", "--config", n.Config)
	}
	awaitActiveKey(t, key.ID, c.Nodes...)
	expectFailure(t, "certificate", asWitness...)
	expectFailure(t, "a witness has no access", "cluster", "token", "--config", witness.Config)
	waitFor(t, "the witness to drop the password", func(context.Context) bool { return !strings.Contains(fileText(t, witness.Config), "sesame") })
	checkHasNoWarnings(t, witness.Config)
	must(t, "cluster", "wait", "--config", witness.Config)
	checkDigestIsPrivate(t, first, witness)
	checkEncryptionIsReported(t, first, witness, key.ID)
	if text := must(t, "cluster", "status", "--config", first.Config); !strings.Contains(text, key.ID+"  active") || strings.Contains(text, "DIFFERS") {
		t.Errorf("the status must show the active key, and no warning about the witness's configuration:\n%s", text)
	}

	waitFor(t, "n2 to accept mail", func(context.Context) bool {
		return testSubmit(second.SMTP, "a@us.example", "later@x.example", "Subject: x\r\n\r\nhi\r\n") == nil
	})
	installKeys(t, second.Config, generateKey(t).Key)
	expectFailure(t, "loaded too and may become active, but the cluster still needs key "+key.ID, "reload", "--config", second.Config)
	if s := status(t, second.Config); len(s.RestartWarnings("n2")) != 1 || len(s.RestartWarnings("n1")) != 0 {
		t.Errorf("with the keys %+v, want a restart warning only for n2", s.Encryption)
	}
	if e := status(t, second.Config).Encryption; len(e.Keys[0].Missing) > 0 || !slices.Equal(e.Keys[0].MemoryOnly, []string{"n2"}) {
		t.Errorf("after the failed reload, the keys are %+v, want n2 to keep its key in memory", e)
	}
	if err := errors.Join(second.Stop(t.Context()), second.Start()); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the node with a wrong key to reply 4xx", func(ctx context.Context) bool {
		if second.Query(ctx, new(api.Status), "cluster", "status") != nil {
			return false
		}
		err := testSubmit(second.SMTP, "a@us.example", "b@x.example", "\r\n")
		if err == nil {
			t.Fatal("a node with a wrong key accepts mail")
		}
		return err.Error()[0] == '4'
	})
	must(t, "reload", "--config", second.Config) // it has no needed key to lose
	waitFor(t, "n2 to hand over and raise an alert", func(context.Context) bool {
		s := status(t, second.Config)
		return len(s.Nodes[0].LeaderOf) == len(s.Shards) && s.Encryption != nil && slices.Equal(s.Encryption.Keys[0].Missing, []string{"n2"}) &&
			slices.ContainsFunc(s.Alerts, func(a api.Alert) bool { return a.Name == "QuorumtaEncryptionKeyMissing" })
	})
	expectFailure(t, "lack an encryption key", "cluster", "drain", "n1", "--config", second.Config)
	expectFailure(t, "no other running node has encryption key", "cluster", "remove", "n1", "--config", second.Config)
	expectFailure(t, "n1 has it", "encryption", "abandon-key", key.ID, "--config", second.Config)
	writeSecret(t, pushed, strings.Replace(fmt.Sprintf(inlineSecretConfig, o.Smarthost), "sesame", "sesame-2", 1))
	must(t, "cluster", "config", "push", pushed, "--config", second.Config)
	hop.open.Store(true)
	eventually(t, second, "queue", "retry", "--all")
	waitFor(t, "the delivery", func(context.Context) bool { return len(hop.Messages()) == 1 })

	late, err := c.Join(t.Context(), "n4", "", "--witness")
	if err != nil {
		t.Fatal(err)
	}
	checkHasNoWarnings(t, late.Config)
	if !strings.Contains(fileText(t, second.Config), "sesame-2") || strings.Contains(fileText(t, witness.Config)+fileText(t, late.Config), "sesame") {
		t.Error("the second push must reach the node without the key, and no witness")
	}
	full, err := c.Join(t.Context(), "n5", "")
	if err != nil {
		t.Fatal(err)
	}
	if text := fileText(t, full.Config); !strings.Contains(text, `"key_file":"encryption.keys"`) || strings.Contains(text, key.Key) {
		t.Errorf("a joining node must get the name of the key file, and no key:\n%s", text)
	}
}

// checkEncryptionIsReported checks the audit log and the witness's status after encryption has been turned on and the
// witness's certificate has been refused.
func checkEncryptionIsReported(t *testing.T, full, witness *harness.Node, keyID string) {
	t.Helper()
	for _, words := range []string{"activated " + keyID, "loaded " + keyID, "certificate n3 does not grant"} {
		waitFor(t, "an audit record with "+words, func(ctx context.Context) bool {
			var found api.AuditResponse
			return full.Query(ctx, &found, "audit", words) == nil && len(found.Records) > 0
		})
	}
	if text := must(t, "cluster", "status", "--config", witness.Config); strings.Contains(text, "not compared") || strings.Contains(text, "DIFFERS") {
		t.Errorf("the witness blames healthy nodes:\n%s", text)
	}
}

// A cluster that starts with a key stores nothing unencrypted, and its backup is useless without the key.
func TestRestoreChecksEncryptionKeys(t *testing.T) {
	t.Parallel()
	out, dir, backup, key := &smtptest.NextHop{}, t.TempDir(), filepath.Join(t.TempDir(), "backup"), generateKey(t)
	o := harness.ClusterOptions{Nodes: 1, Smarthost: out.Start(t), Edit: func(_ string, config []byte) []byte {
		config = bytes.Replace(config, []byte("tls: offer"), []byte("tls: offer, logins: [users]"), 1)
		return harness.AddSettings(config, `logins: [{name: users, password: '""'}]`)
	}}
	old := startPreparedCluster(t, o, func(t *testing.T, dir string) { installKeys(t, filepath.Join(dir, "n1", "quorumta.yaml"), key.Key) })
	first := old.Nodes[0]
	if e := status(t, first.Config).Encryption; e == nil || e.Active != key.ID {
		t.Fatalf("the node is ready with the keys %+v, want %s to be active", e, key.ID)
	}
	writeSecret(t, filepath.Join(dir, "quorumta.yaml"), fmt.Sprintf(directoryConfig, o.Smarthost))
	files := writeVersion(t, dir, 1)
	must(t, "cluster", "config", "push", dir, "--config", first.Config)
	if printed := must(t, "cluster", "backup", backup, "--config", first.Config); !strings.Contains(printed, key.ID) ||
		!strings.Contains(must(t, "cluster", "inspect", backup), key.ID) {
		t.Errorf("the backup does not name key %s: %s", key.ID, printed)
	}
	if text := fileText(t, backup); strings.Contains(text, files.password) ||
		strings.Contains(text, "PRIVATE KEY") || strings.Contains(text, `"content":"H4sI`) {
		t.Error("the backup contains a password, a private key or a configuration")
	}

	if strings.Contains(fileText(t, backup), status(t, first.Config).Configurations[1].Digest) {
		t.Error("the backup contains the configuration's digest")
	}

	restored := startPreparedCluster(t, o, func(t *testing.T, dir string) {
		config := filepath.Join(dir, "n1", "quorumta.yaml")
		installKeys(t, config, generateKey(t).Key)
		expectFailure(t, key.ID, "cluster", "restore", backup, "--config", config)
		installKeys(t, config, key.Key)
		must(t, "cluster", "restore", backup, "--config", config)
	}).Nodes[0]
	waitFor(t, "the restored configuration", func(context.Context) bool { return nodesOnLatestConfig(status(t, restored.Config)) == "n1 " })
	must(t, "queue", "release", "--restored", "--config", restored.Config)
	files.expect(t, out, "restored", restored.SMTP)

	old.Kill()
	replacement := generateKey(t)
	installKeys(t, first.Config, replacement.Key)
	recovery := []string{"recover", "--config", first.Config, "--i-know-what-may-be-lost", "--deliver"}
	expectFailure(t, key.ID, recovery...)
	must(t, append(recovery, "--ignore-missing-keys")...)
	if err := first.Start(); err != nil {
		t.Fatal(err)
	}
	eventually(t, first, "encryption", "abandon-key", key.ID)
	awaitActiveKey(t, replacement.ID, first)
	files.expect(t, out, "after the loss of the key", first.SMTP)
}
