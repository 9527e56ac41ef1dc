package compile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/config"
	"quorumta/config/strict"
)

// TestSecretsInWorldReadableFileWarn checks that the warnings give a position and omit the secret.
func TestSecretsInWorldReadableFileWarn(t *testing.T) {
	const head = `node: n1
hostname: relay1.example.com
postmaster: postmaster@corp.example
cluster: {members: {n1: "127.0.0.1:7900"}, tls: {ca: ca.pem, cert: n1.pem, key: n1.key}}
routers: [{name: out, hosts: [smtp.example:25]}]
`
	for part, want := range map[string]string{
		`lookups: [{name: a, sql: {driver: postgres, dsn: "postgres://mail:hush@db/mail", query: "select 1 where $1 = ''", args: [key]}}]`:    ":6:",
		`lookups: [{name: a, sql: {driver: postgres, dsn: "host=db user=mail password=hush", query: "select 1 where $1 = ''", args: [key]}}]`: "contains a password here",
		`lookups: [{name: a, sql: {driver: postgres, dsn: "postgres://mail@db:5432/mail", query: "select 1 where $1 = ''", args: [key]}}]`:    "",
		`transports: [{name: w, http: {url: "https://hook.example/?token=hush"}}]`:                                                            "contains a secret here",
		`transports: [{name: w, http: {url: "https://hook.example:8443/in", headers: {Authorization: "Bearer hush", X-Site: a}}}]`:            "contains a secret here",
		`transports: [{name: w, http: {url: "https://hook.example:8443/in", headers: {X-Site: a}}}]`:                                          "",
		`transports: [{name: s, smtp: {auth: {user: me, password: hush}}}]`:                                                                   "contains a password here",
		`transports: [{name: s, smtp: {auth: [{user: me, password: "${vars.password}"}]}}]`:                                                   "",
		`transports: [{name: p, pipe: {command: [/bin/true], environment: {API_KEY: hush, LANG: C}}}]`:                                        "contains a secret here",
	} {
		dir := t.TempDir()
		for _, name := range []string{"ca.pem", "n1.pem", "n1.key"} {
			if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		path := filepath.Join(dir, "q.yaml")
		if err := os.WriteFile(path, []byte(head+part+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		f, err := config.Load(path, "")
		if err != nil {
			t.Fatalf("Load with %s: %v", part, err)
		}
		got := strict.Lines(SecurityWarnings(f))
		if want == "" && len(got) > 0 || want != "" && (len(got) != 1 || !strings.Contains(got[0], want) || !strings.Contains(got[0], "mode 644")) ||
			strings.Contains(strings.Join(got, ""), "hush") {
			t.Errorf("warnings for %s:\n%q, want %q", part, got, want)
		}
		if err := os.Chmod(path, 0o640); err != nil {
			t.Fatal(err)
		}
		if got := ReadableSecretWarnings(f); len(got) > 0 {
			t.Errorf("Secrets() for mode 0640 = %q, want none", got)
		}
	}
}

// TestSecretsInIncludedFiles checks each file's own mode, and that values from environment variables cause no
// warning.
func TestSecretsInIncludedFiles(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string, mode os.FileMode) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), mode); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"ca.pem", "n1.pem", "n1.key"} {
		write(name, "", 0o600)
	}
	write("q.yaml", `node: n1
hostname: relay1.example.com
postmaster: postmaster@corp.example
cluster: {members: {n1: "127.0.0.1:7900"}, tls: {ca: ca.pem, cert: n1.pem, key: n1.key}}
routers: [{name: out, hosts: [smtp.example:25]}]
lookups:
  - include: "*.more"
  - {name: c, sql: {driver: postgres, dsn: "postgres://mail:${env.TEST_PASSWORD}@db/mail", query: "select 1 where $1 = ''"}}
`, 0o644)
	const row = `- {name: %, sql: {driver: postgres, dsn: "postgres://mail:hush@db/mail", query: "select 1 where $1 = ''"}}`
	write("a.more", strings.Replace(row, "%", "a", 1), 0o640)
	write("b.more", "\n"+strings.Replace(row, "%", "b", 1), 0o644)
	t.Setenv("TEST_PASSWORD", "hush")
	t.Chdir(dir)
	f, err := config.Load("q.yaml", "")
	if err != nil {
		t.Fatal(err)
	}
	if got := strict.Lines(ReadableSecretWarnings(f)); len(got) != 1 || !strings.Contains(got[0], "b.more:2:") || strings.Contains(got[0], "hush") {
		t.Errorf("Secrets() = %q, want one warning at b.more:2 without the secret", got)
	}
}
