package main_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// initWithSmarthost runs init for one node with a smarthost, and returns the node's directory, the
// configuration's path and its text.
func initWithSmarthost(t *testing.T) (dir, file, text string) {
	t.Helper()
	dir = t.TempDir()
	must(t, "init", "--dir", dir, "--nodes", "1", "--smarthost", "127.0.0.1:2525")
	dir = filepath.Join(dir, "n1")
	file = filepath.Join(dir, "quorumta.yaml")
	read, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return dir, file, string(read)
}

// check reports, with their position, the errors that would stop a node from starting or would make mail fail
// later.
func TestCheckFindsStartupErrors(t *testing.T) {
	t.Parallel()
	dir, file, text := initWithSmarthost(t)
	if out := must(t, "check", "--config", file); !strings.Contains(out, "is fine") {
		t.Errorf("check of the generated file printed %s, want it to be fine", out)
	}
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	read := func(name string) string {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	mx, node := read("mx.pem"), read("n1.pem")
	write("password", "sesame\n")
	write("empty.zone", "; nothing\n")
	write("mixed.pem", node+mx)
	for name, x := range map[string]struct{ old, text, want string }{
		"another's key":      {"cert: mx.pem, key: mx.key", "cert: n1.pem, key: mx.key", "n1.pem with the key " + dir + "/mx.key: "},
		"the wrong order":    {"cert: mx.pem, key: mx.key", "cert: mixed.pem, key: mx.key", "the key " + dir + "/mx.key matches certificate number 2 in this file"},
		"the cluster's, too": {"cert: n1.pem", "cert: mx.pem", "mx.pem with the key " + dir + "/n1.key: "},
		"not a host":         {`"127.0.0.1:2525"`, `"a..b:25"`, "is not a valid host"},
		"an empty zone":      {"routers:", "dns: {zones: {corp.example: {file: empty.zone}}}\nrouters:", "empty.zone has no record"},
		"a DSN": {"routers:", "lookups:\n  - {name: people, sql: {driver: postgres, dsn: 'postgres://h:port/db', query: 'select $1'}}\nrouters:",
			"invalid connection string"},
		"a filter": {"routers:", "lookups:\n  - {name: people, ldap: {servers: ['ldap://127.0.0.1'], base: 'dc=example', filter: '(mail=%s', attributes: [mail]}}\nrouters:",
			"lookup people: invalid LDAP filter (mail=%s"},
		"a base": {"routers:", "lookups:\n  - {name: people, ldap: {servers: ['ldap://127.0.0.1'], base: people, filter: '(mail=%s)', attributes: [mail]}}\nrouters:",
			`base "people" is not a valid distinguished name`},
		"a client's certificate": {"routers:", "transports:\n  - {name: smtp, smtp: {tls: {cert: mx.pem, key: n1.key}}}\nrouters:", "cannot use the certificate"},
	} {
		t.Run(name, func(t *testing.T) {
			if !strings.Contains(text, x.old) {
				t.Fatalf("the file has no %s:\n%s", x.old, text)
			}
			write("quorumta.yaml", strings.Replace(text, x.old, x.text, 1))
			_, errs, status := command(t, "check", "--config", file)
			if status != 1 || !strings.Contains(errs, x.want) || !strings.HasPrefix(errs, file+":") {
				t.Errorf("status %d: %s\nwant %s:LINE:COLUMN: …%s", status, errs, file, x.want)
			}
		})
	}
	write("quorumta.yaml", strings.Replace(text, `"127.0.0.1:2525"`, `"[mail.corp.example]:587"`, 1))
	if out := must(t, "check", "--config", file); !strings.Contains(out, "is fine") {
		t.Errorf("check with a host name in brackets printed %s, want it to be fine", out)
	}
}
