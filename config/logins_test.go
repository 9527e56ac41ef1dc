package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const loggingIn = `logins:
  - {name: staff, password: "login in lists.ours ? '{SHA}W8r' : ''", plain: true, senders: address.local, timeout: 5s}
  - {name: imap, dovecot: /run/dovecot/auth 10.0.0.7:12345}
  - {name: people, ldap: {servers: ["ldaps://ldap.corp.example"], dn: "uid=%u,dc=corp"}}
  - {name: found, ldap: {servers: ["ldap://ldap.corp.example"], starttls: true, base: "dc=corp", filter: "(mail=%s)", bind_dn: "cn=x", password_file: secret}}
  - {name: system, saslauthd: /run/saslauthd/mux}
  - {name: own, command: [/usr/local/bin/check, "-x"]}
`

func TestLoginsAreChecked(t *testing.T) {
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	good := example + strings.Replace(loggingIn, "password_file: secret", "password_file: "+secret, 1)
	f, err := Load(writeConfig(t, good), "")
	if err != nil {
		t.Fatal(err)
	}
	if l := f.Logins; len(l) != 6 || len(l[1].Dovecot) != 2 || l[3].LDAP.PasswordFile != secret {
		t.Errorf("Logins = %+v, want the 6 configured backends", f.Logins)
	}
	for _, c := range []struct{ old, new, want string }{
		{`login in lists.ours`, `logni in lists.ours`, "did you mean login?"},
		{`senders: address.local`, `senders: adress.local`, "did you mean address"},
		{`name: imap, `, `name: staff, `, "the name staff is used more than once"},
		{`dovecot: /run/dovecot/auth 10.0.0.7:12345`, `dovecto: /run/auth`, "did you mean dovecot?"},
		{
			`dovecot: /run/dovecot/auth 10.0.0.7:12345`, `timeout: 3s`,
			"an authentication backend requires exactly one of \"password\", \"dovecot\", \"ldap\", \"saslauthd\", \"command\" and \"certificate\"",
		},
		{`dovecot: /run/dovecot/auth 10.0.0.7:12345`, `dovecot: ""`, "the server address is missing"},
		{`dovecot: /run/dovecot/auth 10.0.0.7:12345`, `dovecot: mail.corp.example`, "is not a valid host:port"},
		{`dovecot: /run/dovecot/auth`, `dovecot: /run/` + strings.Repeat("x", 110), "maximum 107"},
		{`saslauthd: /run/saslauthd/mux`, `saslauthd: /run/x, plain: true`, "\"plain\" applies only to backends that use \"password\""},
		{`saslauthd: /run/saslauthd/mux`, `certificate: true`, "requires tls.clients"},
		{`saslauthd: /run/saslauthd/mux`, `saslauthd: /run/x, command: [/x]`, "an authentication backend requires exactly one of"},
		{`uid=%u,dc=corp`, `uid=ann,dc=corp`, "no placeholder for the user name"},
		{`dn: "uid=%u,dc=corp"`, `dn: "uid=%u,dc=corp", base: x`, "\"dn\" cannot be combined with \"base\" or \"filter\""},
		{`dn: "uid=%u,dc=corp"`, `base: "dc=corp"`, "no placeholder for the lookup key"},
		{`ldaps://ldap`, `http://ldap`, "is not a valid LDAP URL"},
		{`, password_file: `, `, scope: sub, base: `, "bind_dn and password_file must be set together"},
		{`[/usr/local/bin/check, "-x"]`, `[check]`, "\"command\" must start with the absolute path of a program"},
		{`[/usr/local/bin/check, "-x"]`, `[]`, "\"command\" must start with the absolute path of a program"},
		{`timeout: 5s`, `timeout: 5m`, "at most 1m"},
	} {
		text := strings.Replace(good, c.old, c.new, 1)
		if text == good {
			t.Fatalf("the example has no %q", c.old)
		}
		if _, err := Load(writeConfig(t, text), ""); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got\n%v\nwant\n%s", c.new, err, c.want)
		}
	}
}
