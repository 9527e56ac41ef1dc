package compile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/config"
	"quorumta/config/strict"
)

// TestImportPlaceholdersWarn checks that only the placeholders left by an import cause warnings.
func TestImportPlaceholdersWarn(t *testing.T) {
	path := filepath.Join(t.TempDir(), "quorumta.yaml")
	text := `node: n1
hostname: a.example
postmaster: postmaster@a.example
data: data
cluster: {members: {n1: "127.0.0.1:7900"}, tls: {ca: ca.pem, cert: n1.pem, key: n1.key}}
lookups: [{name: people, file: nobody-has-it, optional: true}]
policy:
  rcpt:
    - {name: odd, do: defer, reply: 451 4.7.1 Try again later}
    - {name: own, if: rcpt.domain == "a.example", do: defer, reply: 451 4.7.1 Not today}
routers:
  - {name: users, if: rcpt.domain == "a.example", redirect: {data: '":defer: 451 4.3.5 users is not taken over yet"'}}
  - {name: new, if: rcpt.domain == "b.example", redirect: {data: '":defer: 451 4.3.5 new has not been migrated yet"'}}
  - {name: internet, hosts: [10.0.0.1]}
`
	for _, name := range []string{"ca.pem", "n1.pem", "n1.key"} {
		if err := os.WriteFile(filepath.Join(filepath.Dir(path), name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := config.Load(path, "")
	if err != nil {
		t.Fatal(err)
	}
	got := strict.Lines(ImportWarnings(f))
	if len(got) != 4 || !strings.Contains(got[0], "rule odd") || !strings.Contains(got[1], "router users") ||
		!strings.Contains(got[2], "router new") || !strings.Contains(got[3], "lookup people") {
		t.Errorf("Imported() = %q, want warnings for odd, users, new and people", got)
	}
}
