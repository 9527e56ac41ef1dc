package compile

import (
	"strings"
	"testing"

	"quorumta/config"
)

// TestConcealHidesSecretsAndKeepsBehavior checks what a viewer sees of a configuration.
func TestConcealHidesSecretsAndKeepsBehavior(t *testing.T) {
	const text = `# the password is hush
lists: {ours: [corp.example, hush-hour.example]} # hush
lookups:
  - {name: apps, pairs: "shop=hush till=hush"}
  - {name: boxes, sql: {driver: postgres, dsn: "host=db user=hush", query: "select hush($1)"}}
  - {name: people, ldap: {servers: ["ldaps://hush:hush@ldap.corp.example/x?hush"], bind_dn: "cn=hush", filter: "(mail=%s)"}}
  - include: more/*.yaml
logins: [{name: plain, password: "lookups.apps.get(login, 'hush')", plain: true}, {name: own, command: [/usr/bin/check, --secret, hush]}]
transports:
  - {name: post, http: {url: "https://hush@hook.example:8443/services/hush?hush", headers: {X-Anything: hush, X-Site: "${env.SITE}", X-Other: "${env.SITE:-hush}"}}}
  - {name: pipe, pipe: {command: [/usr/bin/filter, -p, hush], environment: {ANY: hush}}}
  - {name: smart, smtp: {auth: {user: hush, password: hush}, helo: "'mail.corp.example'"}}
policy:
  rcpt:
    - {name: ours, if: 'rcpt.domain == "corp.example" && client.ip in nets.trusted', do: accept, reply: "550 5.7.1 not here", set: {any: hush}}
    - {name: token, if: 'header("X-Token")[0] == "hush"', do: accept, headers_add: ["X-Key: hush"]}
    - {name: code, if: 'vars.any == "hu5h"', do: accept}
hostname: "${env.HOST:-hush}.corp.example"
unknown: {key: hush}
`
	displayed, err := Redact([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	got := string(displayed)
	if left := strings.ReplaceAll(got, "hush-hour.example", ""); strings.Contains(left, "hush") || strings.Contains(left, "hu5h") {
		t.Errorf("a secret is shown:\n%s", got)
	}
	for _, want := range []string{
		"hush-hour.example", "name: post", "https://(hidden)@hook.example:8443/(hidden)",
		"ldaps://(hidden)@ldap.corp.example/x?(hidden)", `X-Site: "${env.SITE}"`, "/usr/bin/filter", "more/*.yaml", "(mail=%s)",
		`rcpt.domain == "corp.example" && client.ip in nets.trusted`,
		"550 5.7.1 not here", "lookups.apps.get(login, ''(hidden)'')", "plain: true", "'mail.corp.example'", "${env.HOST:-(hidden)}.corp.example",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%s is missing:\n%s", want, got)
		}
	}
	again, err := Redact(displayed)
	if err != nil || string(again) != got {
		t.Errorf("Conceal() of its own output returned error %v, want it unchanged:\n%s", err, again)
	}
	if nothing, err := Redact([]byte("# hush\n")); err != nil || len(nothing) != 0 {
		t.Errorf("Conceal() of only comments = %q, %v; want nothing", nothing, err)
	}
}

// A key is shown or hidden in the same way under both of its names, and keeps the name that
// the administrator wrote.
func TestConcealAliases(t *testing.T) {
	for _, names := range [][2]string{{"web", "upstreams"}, {"view", "ways_out"}} {
		routers := "routers: [{" + names[1] + ": [{hosts: [a.example], password: hush}]}]\n"
		displayed, err := Redact([]byte(names[0] + `: {listen: ":8443", openid: {issuer: "https://hush:hush@id.example"}}` + "\n" + routers))
		want := names[0] + `: {listen: ":8443", openid: {issuer: 'https://(hidden)@id.example'}}` + "\n" + strings.Replace(routers, "hush", redactedText, 1)
		if err != nil || string(displayed) != want {
			t.Errorf("got %v\n%s\nwant\n%s", err, displayed, want)
		}
		shared, err := config.ParseSharedPart(nil, []byte(routers))
		if err != nil {
			t.Fatal(err)
		}
		if displayed, err := Redact(shared.Text); err != nil || string(displayed) != strings.Replace(routers, "hush", redactedText, 1) {
			t.Errorf("a pushed configuration is shown as %v\n%s", err, displayed)
		}
	}
}

// Values that are public by nature are visible in show and diff, but not what their expressions compare.
func TestPublicResultsAreShown(t *testing.T) {
	for _, x := range [][2]string{
		{`dkim: [{selector: '"s2026"'}]`, "s2026"},
		{`dkim: [{key: '"dkim2/" + from.domain.lowerAscii() + ".key2"'}]`, `"dkim2/" + from.domain.lowerAscii() + ".key2"`},
		{`arc: [{selector: 'vars.a == "hush1" ? "s1" : "hush2" == vars.b ? "s2" : "s3"'}]`, `"s1" : "(hidden)" == vars.b ? "s2" : "s3"`},
		{`arc: [{selector: '"hush1" + vars.a == vars.b + "hush2" ? lookups.a.get(vars.a + "hush3") : "s3"'}]`, "s3"},
		{`routers: [{hosts: 'vars.a in ["hush1", "hush2"] ? ["mx1:2525", "mx2:2525"] : []'}]`, `["mx1:2525", "mx2:2525"]`},
		{`routers: [{hosts: 'vars.token != "" ? "hush" : ""'}]`, redactedText},
		{`rates: [{messages: 'client.login == "" ? "100/1h" : "500/1h"'}]`, `"100/1h" : "500/1h"`},
		{`transports: [{smtp: {auth: {user: hush, oauth: {tenant: t1, client_id: c1, key_id: k1}}}}]`, "tenant: t1, client_id: c1, key_id: k1"},
	} {
		displayed, err := Redact([]byte(x[0]))
		diff, diffErr := Diff("a", "b", []byte("{}"), []byte(x[0]))
		for _, got := range []string{string(displayed), diff} {
			if err != nil || diffErr != nil || !strings.Contains(got, x[1]) || strings.Contains(got, "hush") {
				t.Errorf("got errors %v, %v and %s, want %s and no secret", err, diffErr, got, x[1])
			}
		}
	}
}
