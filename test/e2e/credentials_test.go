package e2e

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/bench/harness"
	"quorumta/internal/testenv"
)

// One secret works over SMTP and HTTP on all nodes. Its revocation outlasts a rollback and a crash, the last node accepts
// the other credential into its fallback queue, and a recovery lists that one.
func TestApplicationCredentials(t *testing.T) {
	t.Parallel()
	ports := map[string]string{}
	passwords := filepath.Join(t.TempDir(), "passwords")
	writeSecret(t, passwords, "ann:{SHA256}K7gNU3sdo+OL0wNhqoVWhr3g6s1xYv72ol/pe/Unols=\n")
	const entry = "applications: [{name: billing, senders: [invoices@corp.example]}]\n"
	nodes := startCluster(t, harness.ClusterOptions{Nodes: 3, Smarthost: testenv.ReserveAddress(t).String(), Edit: func(node string, config []byte) []byte {
		ports[node] = testenv.ReserveAddress(t).String()
		config = bytes.Replace(withFallbackQueue(node, config), []byte("{name: mx, "), []byte("{name: mx, logins: [people], plaintext_logins: loopback, "), 1)
		config = fmt.Appendf(config, "\nlookups: [{name: passwords, file: %q}]\nlogins: [{name: people, password: lookups.passwords.get(login)}]\n", passwords)
		return fmt.Appendf(config, "api: {listen: %q, tls: \"off\"}\n%s", ports[node], entry)
	}}).Nodes
	add := func(args ...string) (added api.CredentialChange) {
		if err := json.Unmarshal([]byte(eventually(t, nodes[0], append(args, "--json")...)), &added); err != nil {
			t.Fatal(err)
		}
		return added
	}
	post := func(n *harness.Node, method, secret, body string) int {
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+ports[n.Name]+"/v1/"+method, strings.NewReader(body))
		request.Header = http.Header{"Authorization": {"Bearer " + secret}, "Content-Type": {"application/json"}}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return 0
		}
		defer response.Body.Close()
		return response.StatusCode
	}
	const message = `{"from": "invoices@corp.example", "to": ["a@customer.example"], "subject": "x", "text": "x"}`
	expectEverywhere := func(secret string, want int) {
		t.Helper()
		for _, n := range nodes {
			if got := post(n, "MessageSend", secret, message); got != want {
				t.Errorf("%s has returned %d, want %d", n.Name, got, want)
			}
		}
	}
	logIn := func(n *harness.Node, secret string, code int) *dialogue {
		d := dialWhenOffered(t, n.SMTP, "AUTH")
		d.command("AUTH PLAIN "+base64.StdEncoding.EncodeToString([]byte("\x00billing\x00"+secret)), code)
		return d
	}

	must(t, "apply", "--config", nodes[0].Config)
	old := add("app", "credential", "add", "billing", "--for", "1y")
	expectEverywhere(old.Secret, http.StatusOK)
	session := logIn(nodes[2], old.Secret, 235)
	id := session.sendMessage("invoices@corp.example", "a@customer.example", "", "From: invoices@corp.example\r\n\r\nx\r\n")
	if shown := must(t, "queue", "show", id, "--config", nodes[1].Config); !strings.Contains(shown, "credential "+old.ID) {
		t.Errorf("the message does not name its credential: %s", shown)
	}

	text, err := os.ReadFile(nodes[0].Config)
	if err != nil {
		t.Fatal(err)
	}
	writeSecret(t, nodes[0].Config, replaceOnce(t, string(text), entry, ""))
	must(t, "apply", "--force", "--config", nodes[0].Config)
	expectEverywhere(old.Secret, http.StatusUnauthorized)
	mustFail(t, 1, "used in the last hour", "app", "credential", "revoke", old.ID, "--config", nodes[1].Config)
	must(t, "app", "credential", "revoke", old.ID, "--force", "--config", nodes[1].Config)
	must(t, "cluster", "config", "rollback", "--force", "--config", nodes[0].Config)
	expectEverywhere(old.Secret, http.StatusUnauthorized)
	session.command("MAIL FROM:<invoices@corp.example>", 421)
	current := add("app", "credential", "add", "billing", "--for", "1d")
	expectEverywhere(current.Secret, http.StatusOK)
	waitFor(t, "the alert", func(context.Context) bool {
		status, _, _ := command(t, "cluster", "status", "--config", nodes[1].Config)
		return strings.Contains(status, current.ID+" expires")
	})

	last := nodes[2]
	for _, n := range nodes {
		n.Kill()
	}
	if err := last.Start(); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the fallback queue", func(context.Context) bool { return probeStatus(last, "/readyz?fallback") == http.StatusOK })
	logIn(last, current.Secret, 235).sendMessage("invoices@corp.example", "a@customer.example", "", "From: invoices@corp.example\r\n\r\nx\r\n")
	logIn(last, old.Secret, 535)
	unknown := strings.Replace(current.Secret, current.ID, "aaaaaaaaaaaa", 1)
	logIn(last, unknown, 454)
	for _, secret := range []string{current.Secret, unknown} {
		if got := post(last, "WebhookList", secret, "{}"); got != http.StatusServiceUnavailable {
			t.Errorf("without a quorum, the API has returned %d", got)
		}
	}
	last.Kill()
	if out := must(t, "recover", "--config", last.Config, "--i-know-what-may-be-lost"); !strings.Contains(out, current.ID) || strings.Contains(out, old.ID) {
		t.Errorf("the recovery has printed %s, want only %s", out, current.ID)
	}
	restart(t, last)
	logIn(last, current.Secret, 235)

	backup := filepath.Join(t.TempDir(), "backup")
	must(t, "cluster", "backup", backup, "--with-secrets", "--config", last.Config)
	port := basePort(t, nodes[0])
	last.Kill()
	if out, notes, _ := command(t, "init", "--restore", backup, "--dir", t.TempDir(), "--port", fmt.Sprint(port)); !strings.Contains(out+notes, current.ID) {
		t.Errorf("the restore has printed %s%s, want %s", out, notes, current.ID)
	}
}
