package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const asking = `lookups:
  - {name: aliases, sql: {driver: postgres, dsn: "host=/run/postgresql", query: "select goto from alias where local = $1 and domain = $2", args: [local, domain]}, keep: 5m, connections: 8}
  - {name: people, ldap: {servers: ["ldap://ldap.corp.example", "ldaps://other.corp.example", "ldapi://%2Frun%2Fslapd%2Fldapi", "ldapi:///run/ldapi"], base: "dc=corp", scope: one, filter: "(mail=%s)", attributes: [mail]}, timeout: 2s}
`

// TestEmptyPairsYieldEmptyTable covers an empty environment variable, as on a relay without credentials.
func TestEmptyPairsYieldEmptyTable(t *testing.T) {
	f, err := Load(writeConfig(t, example+"lookups: [{name: none, pairs: \"${env.QUORUMTA_TEST_PAIRS:-}\"}]\n"), "")
	if err != nil || f.Lookups[0].Pairs == nil || *f.Lookups[0].Pairs != "" {
		t.Errorf("Load() returned error %v, want a lookup with empty pairs", err)
	}
}

func TestLookupsAreChecked(t *testing.T) {
	router := "routers:\n  - {name: aliases, redirect: {lookups: [aliases, people]}}\n"
	text := strings.Replace(example, "routers:\n", router, 1) + asking
	f, err := Load(writeConfig(t, text), "")
	if err != nil {
		t.Fatal(err)
	}
	if len(f.Lookups) != 2 || f.Lookups[0].SQL.Args[1] != "domain" || f.Lookups[1].LDAP.Scope != "one" || f.Routers[0].Redirect.Lookups[1] != "people" {
		t.Errorf("Lookups = %+v, want the configured SQL and LDAP lookups", f.Lookups)
	}
	open := filepath.Join(t.TempDir(), "dsn")
	if err := os.WriteFile(open, []byte("x"), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ old, new, want string }{
		{`name: people, ldap`, `name: aliases, ldap`, "the name aliases is used more than once"},
		{`lookups: [aliases, people]`, `lookups: [aliases, peopel]`, "unknown lookup peopel"},
		{`{lookups: [aliases, people]}`, `{lookups: [aliases], data: '"x"'}`, "\"redirect\" requires exactly one of \"files\", \"lookups\" and \"data\""},
		{`driver: postgres`, `driver: oracle`, "sqlite"},
		{`args: [local, domain]`, `args: [local, host]`, "domain"},
		{`dsn: "host=/run/postgresql", `, ``, `exactly one of "dsn" and "dsn_file"`},
		{`dsn: "host=/run/postgresql", `, `dsn_file: /none, `, "cannot read /none"},
		{`dsn: "host=/run/postgresql", `, `dsn_file: ` + open + `, `, "is accessible to other users"},
		{`query: "select goto from alias where local = $1 and domain = $2"`, `query: "select goto from alias where address = '%s'"`, "must use SQL parameters"},
		{`"ldap://ldap.corp.example"`, `ldap.corp.example`, "is not a valid LDAP URL"},
		{`"ldap://ldap.corp.example"`, `"ldapi://%zz"`, "is not a valid LDAP URL"},
		{`"ldap://ldap.corp.example"`, `"ldap://"`, "is not a valid LDAP URL"},
		{`base: "dc=corp"`, `bind_dn: "cn=x"`, "bind_dn and password_file must be set together"},
		{`base: "dc=corp"`, `starttls: true`, `"starttls" applies only to ldap:// servers`},
		{`scope: one`, `scope: two`, "sub"},
		{`(mail=%s)`, `(mail=x)`, "no placeholder for the lookup key"},
		{`, attributes: [mail]`, ``, "the key \"attributes\" is missing"},
		{`timeout: 2s`, `timeout: 2h`, "at most 1m"},
		{`connections: 8`, `connections: -8`, "must be at least 1"},
		{`ldap: {servers`, `sql: {driver: sqlite, dsn: x, query: x}, ldap: {servers`, "one of \"file\", \"folder\""},
	} {
		if !strings.Contains(text, c.old) {
			t.Fatalf("the example has no %q", c.old)
		}
		if _, err := Load(writeConfig(t, strings.Replace(text, c.old, c.new, 1)), ""); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got\n%v\nwant\n%s", c.new, err, c.want)
		}
	}
}

const tables = `lookups:
  - {name: access, file: access, tag: "From:", subdomains: true}
  - {name: clients, file: access, form: nets}
  - {name: people, file: "people/${domain}"}
  - {name: sites, folder: people}
  - {name: relays, pairs: "a.example=b.example"}
`

// TestTablesAreChecked validates file-based sets and tables, and checks that expressions can refer to them.
func TestTablesAreChecked(t *testing.T) {
	text := strings.Replace(example, "nets:  {", "nets:  {mounted: {file: access}, ", 1)
	text = strings.Replace(text, "lists: {", "lists: {relayed: {file: access}, ", 1) + tables
	load := func(text string) (*File, error) {
		path := writeConfig(t, text)
		dir := filepath.Dir(path)
		if err := os.WriteFile(filepath.Join(dir, "access"), []byte("x y\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		if err := os.Mkdir(filepath.Join(dir, "people"), 0o755); err != nil {
			t.Fatal(err)
		}
		return Load(path, "")
	}
	f, err := load(text)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.Env().Condition("client.ip in nets.mounted && rcpt.domain in lists.relayed"); err != nil {
		t.Error(err)
	}
	if !filepath.IsAbs(f.Nets["mounted"].File) || !filepath.IsAbs(f.Lookups[2].File) || f.Lookups[4].Dir+f.Lookups[4].File != "" {
		t.Errorf("Lookups = %+v, want absolute file paths and none for pairs", f.Lookups)
	}
	for _, c := range []struct{ old, new, want string }{
		{`mounted: {file: access}`, `mounted: {file: acces}`, "cannot read "},
		{`mounted: {file: access}`, `mounted: {fiel: access}`, "did you mean file?"},
		{`mounted: {file: access}`, `mounted: {}`, "expected a list or a file"},
		{`relayed: {file: access}`, `relayed: {file: people}`, "is not a regular file"},
		{`file: access, tag: "From:"`, `file: access, tag: From`, `write tag: "From:"`},
		{`file: access, tag: "From:"`, `file: access, folder: people, tag: "From:"`, "a lookup requires exactly one of"},
		{`file: access, form: nets`, `file: access, form: cidr`, `"cidr" is not a valid value`},
		{`file: access, form: nets`, `file: access, form: nets, tag: "To:"`, "\"tag\" and \"subdomains\" cannot be combined with \"form\" or \"folder\""},
		{`folder: people`, `folder: people, form: nets`, "\"form\" applies only to lookups that use \"file\""},
		{`folder: people`, `folder: peopel`, "not a directory"},
		{`people/${domain}`, `peopel/${domain}`, "not a directory"},
		{`pairs: "a.example=b.example"`, `pairs: "a=b", keep: 5m`, "applies only to sql and ldap lookups"},
	} {
		if !strings.Contains(text, c.old) {
			t.Fatalf("the example has no %q", c.old)
		}
		if _, err := load(strings.Replace(text, c.old, c.new, 1)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got\n%v\nwant\n%s", c.new, err, c.want)
		}
	}
}
