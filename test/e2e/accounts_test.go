package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/bench/harness"
	"quorumta/internal/testenv"
)

// Each change of an account is recorded once, although three nodes notice it, one of them only after a restart.
func TestAccountsAreListedAndAudited(t *testing.T) {
	t.Parallel()
	keyFile := filepath.Join(t.TempDir(), "keys") // all nodes load its edits by themselves
	must(t, "api", "key", "shop", "--add", keyFile)
	nodes := startCluster(t, harness.ClusterOptions{Nodes: 3, Smarthost: testenv.ReserveAddress(t).String(), Edit: func(_ string, config []byte) []byte {
		return fmt.Appendf(config, "\napi: {listen: %q, keys: %q}\n", testenv.ReserveAddress(t), keyFile)
	}}).Nodes
	config := nodes[0].Config
	for _, n := range nodes { // the web section is node-specific
		text, err := os.ReadFile(n.Config)
		if err != nil {
			t.Fatal(err)
		}
		writeSecret(t, filepath.Join(filepath.Dir(n.Config), "people"), "boss:{SHA256}K7gNU3sdo+OL0wNhqoVWhr3g6s1xYv72ol/pe/Unols=\n")
		writeSecret(t, n.Config, fmt.Sprintf("%sweb: {listen: %q, tls: \"off\", passwords: people, roles: {admin: [boss]}}\n", text, testenv.ReserveAddress(t)))
		n.Kill()
	}
	restart(t, nodes...)
	text, err := os.ReadFile(config)
	if err != nil {
		t.Fatal(err)
	}
	writeSecret(t, filepath.Join(filepath.Dir(config), "passwords"), "# users\n")
	writeSecret(t, config, string(text)+`
lookups: [{name: passwords, file: passwords}]
logins: [{name: people, password: lookups.passwords.get(login)}]
applications: [{name: billing, users: [erp], senders: [invoices@corp.example]}]
`)
	eventually(t, nodes[0], "apply")

	var want []string
	var log string
	expect := func(records ...string) {
		t.Helper()
		want = append(want, records...)
		var got []string
		waitFor(t, fmt.Sprint("the records ", want), func(context.Context) bool {
			var page api.AuditResponse
			log = eventually(t, nodes[0], "audit", "--json", "in")
			decode(t, log, &page)
			got = nil
			for _, r := range slices.Backward(page.Records) {
				if strings.HasPrefix(r.Arguments, "in ") {
					got = append(got, r.Action+" "+strings.Fields(r.Affected[0])[0])
				}
			}
			return len(got) >= len(want)
		})
		if !slices.Equal(got, want) {
			t.Fatalf("the audit log has %q, want %q", got, want)
		}
	}
	expect("web user added boss")
	password := strings.TrimSpace(must(t, "user", "add", "erp", "--generate", "--config", config))
	expect("login added erp")
	list := must(t, "cluster", "access", "list", "--csv", "--config", nodes[1].Config)
	for _, row := range []string{"erp,login,,billing,", "send as application billing from invoices@corp.example", "shop,API key,"} {
		if !strings.Contains(list, row) {
			t.Errorf("the list lacks %q:\n%s", row, list)
		}
	}

	nodes[2].Kill()
	key := strings.TrimSpace(must(t, "api", "key", "crm", "--add", keyFile))
	expect("API key added crm")
	eventually(t, nodes[0], "user", "password", "erp", "--generate")
	expect("login changed erp")
	if _, notes, _ := command(t, "cluster", "access", "list", "--config", config); !strings.Contains(notes, "of n3 are unknown") {
		t.Errorf("the list does not name the node that is down: %s", notes)
	}
	restart(t, nodes[2])
	eventually(t, nodes[2], "user", "remove", "erp")
	expect("login removed erp")
	eventually(t, nodes[1], "cluster", "config", "rollback", "--force")
	expect("login added erp")

	eventually(t, nodes[1], "user", "add", "lena", "--web", "--generate")
	expect("web user added lena")
	if users := must(t, "user", "list", "--web", "--config", nodes[2].Config); users != "boss\nlena\n" {
		t.Errorf("the web users are %q, want boss and lena", users)
	}
	eventually(t, nodes[2], "user", "remove", "lena", "--web")
	expect("web user removed lena")

	for _, n := range nodes {
		n.Kill()
	}
	must(t, "api", "key", "news", "--add", keyFile)
	restart(t, nodes...)
	expect("API key added news")
	if strings.Contains(log, password) || strings.Contains(log, key) || strings.Contains(log, "$") {
		t.Errorf("the audit log has a secret or a hash: %s", log)
	}
}
