package e2e

import (
	"fmt"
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
		"another's key": {"cert: mx.pem, key: mx.key", "cert: n1.pem, key: mx.key", "n1.pem with the key " + dir + "/mx.key: "},
		"the wrong order": {
			"cert: mx.pem, key: mx.key", "cert: mixed.pem, key: mx.key", "the key " + dir + "/mx.key matches certificate number 2 in this file",
		},
		"the cluster's, too": {"cert: n1.pem", "cert: mx.pem", "mx.pem with the key " + dir + "/n1.key: "},
		"not a host":         {`"127.0.0.1:2525"`, `"a..b:25"`, "is not a valid host"},
		"an empty zone":      {"routers:", "dns: {zones: {corp.example: {file: empty.zone}}}\nrouters:", "empty.zone has no record"},
		"a DSN": {"routers:", "lookups:\n  - {name: people, sql: {driver: postgres, dsn: 'postgres://h:port/db', query: 'select $1'}}\nrouters:",
			"invalid connection string"},
		"a filter": {"routers:", "lookups:\n  - {name: people, ldap: {servers: ['ldap://127.0.0.1'], base: 'dc=example', filter: '(mail=%s', attributes: [mail]}}\nrouters:",
			"lookup people: invalid LDAP filter (mail=%s"},
		"a base": {"routers:", "lookups:\n  - {name: people, ldap: {servers: ['ldap://127.0.0.1'], base: people, filter: '(mail=%s)', attributes: [mail]}}\nrouters:",
			`base "people" is not a valid distinguished name`},
		"a client's certificate": {
			"routers:", "transports:\n  - {name: smtp, smtp: {tls: {cert: mx.pem, key: n1.key}}}\nrouters:", "cannot use the certificate",
		},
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

// withoutSecrets is a configuration as a repository has it. Only the file aliases exists next to it.
const withoutSecrets = `node: n1
hostname: relay.example
postmaster: postmaster@corp.example
user: no-such-account
cluster: {members: {n1: "192.0.2.1:7900"}, tls: {ca: ca.pem, cert: n1.pem, key: n1.key, ca_key: ca.key}}
tls: {cert: /nonexistent/fullchain.pem, key: /nonexistent/privkey.pem}
api: {listen: ":8443", keys: api.keys}
web: {listen: ":8025", passwords: web.passwords, roles: {admin: [ann]}}
listeners: [{name: mx, address: ":587", tls: require, logins: [people]}]
logins: [{name: people, password: lookups.users.get(login)}]
policy: {rcpt: [{name: users, if: client.login != "", do: accept}]}
lookups:
  - {name: users, file: passwd}
  - {name: panel, file: "/nonexistent/${domain}"}
  - {name: pg, sql: {driver: postgres, dsn: "${env.QUORUMTA_TEST_UNSET}", query: select $1}}
  - {name: my, sql: {driver: mysql, dsn_file: my.dsn, query: "select ?"}}
  - {name: ad, ldap: {servers: ["ldap://127.0.0.1"], bind_dn: cn=a, password_file: ad, filter: "(mail=%s)", attributes: [mail]}}
transports:
  - {name: smtp, smtp: {auth: {user: me, password: "${env.QUORUMTA_TEST_UNSET}"}, tls: {cert: /nonexistent/c.pem, key: c.key}}}
  - {name: ms, smtp: {auth: {user: me, oauth: {provider: google, key_file: google.json}}}}
  - {name: hook, http: {url: "https://hook.example/${env.QUORUMTA_TEST_UNSET}"}}
  - {name: box, maildir: {path: '"/var/mail/a"'}}
routers: [{name: aliases, redirect: {files: [aliases, /nonexistent/aliases]}}, {name: out, hosts: ["127.0.0.1:2525"]}]
dkim: [{name: a, selector: '"s1"', key: '"dkim/a.key"'}]
arc: [{name: a, domain: '"corp.example"', selector: '"s1"', key: '"/nonexistent/arc.key"'}]
srs: {domain: corp.example, secret: srs.secret}
dsn: {templates: /nonexistent/dsn, language: [{name: fr, use: fr}]}
dns: {zones: {corp.example: {file: /nonexistent/zone}}}
`

// check --no-secrets names what it skips, and still finds the errors in everything else.
func TestCheckWithoutSecrets(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "quorumta.yaml")
	writeSecret(t, filepath.Join(dir, "aliases"), "root: ann@corp.example\n")
	writeSecret(t, filepath.Join(dir, "my.dsn"), "encrypted in the repository\n")
	writeSecret(t, file, withoutSecrets)
	if _, _, status := command(t, "check", "--config", file); status != 1 {
		t.Errorf("check without the flag exited with %d, want 1", status)
	}
	out, errs, status := command(t, "check", "--config", file, "--no-secrets")
	if status != 0 || strings.Contains(out, "is fine") || !strings.Contains(out, "could not be checked") || strings.Contains(errs, "quorumta-check-") {
		t.Fatalf("status %d: %s%s", status, errs, out)
	}
	for _, key := range []string{
		"user", "cluster.tls.ca", "tls.cert", "api.keys", "lookups[0].file", "lookups[2].sql.dsn",
		"lookups[3].sql.dsn_file", "dkim[0].key", "srs.secret", "the node's host",
	} {
		if !strings.Contains(errs, ": not checked: "+key) {
			t.Errorf("%s is not listed as unchecked:\n%s", key, errs)
		}
	}
	for _, x := range []struct{ old, text, want string }{
		{"[aliases,", "[aliasses,", "cannot read " + dir + "/aliasses"},
		{"client.login", "client.logn", "logn"},
		{"(mail=%s)", "(mail=%s", "invalid LDAP filter"},
		{"relay.example", "${env.QUORUMTA_TEST_UNSET}", "QUORUMTA_TEST_UNSET is not set"},
	} {
		writeSecret(t, file, strings.Replace(withoutSecrets, x.old, x.text, 1))
		if _, errs, status := command(t, "check", "--config", file, "--no-secrets"); status != 1 || !strings.Contains(errs, x.want) {
			t.Errorf("with %s: status %d: %s\nwant %s", x.text, status, errs, x.want)
		}
	}
}

// The last line of check counts the warnings that it printed.
func TestCheckSummaryCountsWarnings(t *testing.T) {
	t.Parallel()
	_, file, text := initWithSmarthost(t)
	writeSecret(t, file, text+"\ninclude: missing/*.yaml\n")
	out, errs, status := command(t, "check", "--config", file)
	if want := fmt.Sprintf("is fine except for %d warning", strings.Count(errs, "\n")); status != 0 || !strings.Contains(out, want) {
		t.Errorf("status %d: %s%s\nwant %s", status, errs, out, want)
	}
}
