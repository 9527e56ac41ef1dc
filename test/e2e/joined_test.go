package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/bench/harness"
	"quorumta/cluster/store/backup"
	"quorumta/config"
	"quorumta/config/store"
	"quorumta/internal/testenv"
	"quorumta/internal/textfile"
)

// A node that has joined has the member's settings for client certificates, and follows the renewal of a shared
// certificate without a restart. The status names a node that lacks such a setting.
func TestJoinedNodeHandlesTLSLikeTheMember(t *testing.T) {
	t.Parallel()
	const clients = ", clients: devices/ca.pem, allow_server_auth: true"
	const rule = "    - {name: printer, if: 'client.certificate == \"printer\"', do: accept}\n"
	ca := testenv.NewCA(t)
	write := func(path string, content []byte) {
		t.Helper()
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, content, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	renew := func(dir string) *testenv.Cert {
		issued := testenv.SelfSignedCert(t, "mail.corp.example")
		issued.Write(t, filepath.Join(dir, "mail.pem"), filepath.Join(dir, "mail.key"))
		return issued
	}
	edit := func(_ string, original []byte) []byte {
		text := replaceOnce(t, string(original), "key: mx.key", "key: mx.key"+clients)
		text = replaceOnce(t, text, "  rcpt:", "  rcpt:\n"+rule)
		return []byte(text + "shared: [certificates]\ncertificates: [{name: mail, cert: mail.pem, key: mail.key}]\n")
	}
	n1 := startPreparedCluster(t, harness.ClusterOptions{Nodes: 1, Edit: edit}, func(_ *testing.T, dir string) {
		write(filepath.Join(dir, "n1", "devices", "ca.pem"), append(ca.KeyPEM, ca.CertPEM...))
		renew(filepath.Join(dir, "n1"))
	}).Nodes[0]
	n2 := join(t, n1, t.TempDir(), basePort(t, n1)+2)
	must(t, "cluster", "wait", "--config", n1.Config)
	f, err := config.Load(n2.config, "")
	if err != nil {
		t.Fatal(err)
	}
	if copied, _ := os.ReadFile(f.TLS.Clients); !bytes.Equal(copied, ca.CertPEM) || !f.TLS.AllowServerAuth {
		t.Errorf("n2 has tls %+v and the CA file %q, want the member's settings and its CA without the key", f.TLS, copied)
	}

	renewed := renew(filepath.Dir(n1.Config))
	must(t, "apply", "--config", n1.Config)
	waitFor(t, "n2 to present the renewed certificate", func(context.Context) bool {
		return presentedCertificateFor(t, n2.smtp, "mail.corp.example").Equal(renewed.Leaf)
	})
	if out := must(t, "cluster", "status", "--config", n1.Config); strings.Contains(out, "restart") || strings.Contains(out, "is not set") {
		t.Errorf("the status is %s, want no notice of a restart or a lacking key", out)
	}
	if _, warnings, _ := command(t, "reload", "--config", n1.Config); strings.Contains(warnings, "other nodes' mail") {
		t.Errorf("a reload without edits printed %s", warnings)
	}

	text, err := os.ReadFile(n1.Config)
	if err != nil {
		t.Fatal(err)
	}
	write(n1.Config, []byte(strings.NewReplacer(clients, "", "name: printer", "name: scanner").Replace(string(text))))
	if _, warnings, _ := command(t, "reload", "--config", n1.Config); !strings.Contains(warnings, "other nodes' mail") {
		t.Errorf("a reload of unapplied edits printed %q, want a warning about other nodes' mail", warnings)
	}
	out := must(t, "cluster", "status", "--config", n2.config)
	for _, key := range []string{"tls.clients", "tls.allow_server_auth"} {
		if !strings.Contains(out, key+" is not set on n1, so") {
			t.Errorf("the status is %s, want a notice that n1 lacks %s", out, key)
		}
	}
}

// storedPart implements backup.Source for a part of an existing backup.
type storedPart struct{ *bytes.Buffer }

func (p storedPart) Size() (int64, error) { return int64(p.Len()), nil }

// withFloatingAddress copies a backup, as if its cluster had had a floating address.
func withFloatingAddress(t *testing.T, path string, routerIDs map[string]int) string {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	read := func(r io.Reader) storedPart {
		content, err := io.ReadAll(r)
		check(err)
		return storedPart{bytes.NewBuffer(content)}
	}
	original, err := os.ReadFile(path)
	check(err)
	in, err := backup.NewReader(bytes.NewReader(original))
	check(err)
	head := in.Header()
	kept, err := store.AddFloatingAddresses(head.Metadata, routerIDs)
	check(err)
	var copied bytes.Buffer
	out := backup.NewWriter(t.Context(), &copied, backup.Options{
		Cluster: head.Cluster, CreatedAt: head.CreatedAt, Metadata: kept, Attachment: read(in.Attachment()),
	})
	for section, err := in.Next(); !errors.Is(err, io.EOF); section, err = in.Next() {
		check(err)
		_, err = out.Add(read(section))
		check(err)
	}
	_, err = out.Close()
	check(err)
	check(os.WriteFile(path+"-floating", copied.Bytes(), 0o600))
	return path + "-floating"
}

// Every command that reads a backup names its floating address, and the restored node's certificate covers it.
func TestRestoreNamesTheFloatingAddress(t *testing.T) {
	t.Parallel()
	const advice = "quorumta cluster floating-address 10.0.0.10 --router-id 7"
	old := startCluster(t, harness.ClusterOptions{Nodes: 1}).Nodes[0]
	dir := t.TempDir()
	must(t, "cluster", "backup", dir+"/backup", "--config", old.Config)
	if out := must(t, "cluster", "inspect", dir+"/backup"); strings.Contains(out, "floating") {
		t.Errorf("inspect printed %s for a cluster without a floating address", out)
	}
	file := withFloatingAddress(t, dir+"/backup", map[string]int{"10.0.0.10": 7})
	must(t, "init", "--dir", dir+"/generated", "--nodes", "1")
	for _, args := range [][]string{
		{"cluster", "inspect", file},
		{"cluster", "restore", file, "--config", dir + "/generated/n1/quorumta.yaml"},
		{"init", "--restore", file, "--dir", dir, "--port", fmt.Sprint(basePort(t, old))},
	} {
		if out, warnings, status := command(t, args...); status != 0 || !strings.Contains(out+warnings, advice) {
			t.Errorf("%v: status %d: %s%s; want the advice to run %s", args, status, out, warnings, advice)
		}
	}
	pair, err := textfile.LoadKeyPair(dir+"/n1/mx.pem", dir+"/n1/mx.key")
	if err == nil {
		err = errors.Join(pair.Leaf.VerifyHostname("10.0.0.10"), pair.Leaf.VerifyHostname("127.0.0.1"))
	}
	if err != nil {
		t.Errorf("the restored node's certificate must cover both addresses: %v", err)
	}
}
