package config

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

// standardNames uses every key that has an alias. It also uses the same words as map keys
// and as keys of other sections, where they are not aliases.
const standardNames = `node: n1
hostname: relay.example
data: /data
cluster: {members: {n1: "10.0.0.1:7900"}, tls: {ca: ca.pem, cert: n1.pem, key: n1.key}}
web: {listen: "127.0.0.1:8025", tls: off, roles: {viewer: [ann], operator: [bob], admin: [cy]}}
listeners: [{name: mx, address: ":25", deduplicate: inside}]
postmaster: postmaster@corp.example
nets: {inside: [10.0.0.0/8], view: [10.1.0.0/16], "web": [10.2.0.0/16]}
keep: {history: 3d}
lookups:
  - {name: people, cache_ttl: 2m, negative_ttl: 3s, sql: {driver: sqlite, dsn: people.db, query: "select 1"}}
routers:
  - {name: out, upstreams: [{hosts: [a.example]}], tls: verify}
`

func legacyNames(text string) string {
	return strings.NewReplacer("\nweb:", "\nview:", "viewer:", "look:", "operator:", "operate:", "admin:", "administer:",
		"deduplicate:", "once:", "cache_ttl:", "keep:", "negative_ttl:", "keep_missing:", "upstreams:", "ways_out:").Replace(text)
}

func TestLegacyKeyNamesAreEquivalent(t *testing.T) {
	for _, k := range Schema().AliasedKeys() {
		if !strings.Contains(standardNames, k.Name+":") || !strings.Contains(legacyNames(standardNames), k.LegacyName+":") {
			t.Errorf("the test configuration does not use %s", k.Path)
		}
	}
	path := writeConfig(t, standardNames)
	standard, err := Load(path, "")
	if err != nil {
		t.Fatal(err)
	}
	legacy, err := LoadText([]byte(legacyNames(standardNames)), path, Options{Node: ""})
	if err != nil {
		t.Fatal(err)
	}
	if standard.Digest() != legacy.Digest() {
		t.Error("the digest depends on key names")
	}
	standard.sources, standard.env, legacy.sources, legacy.env = sources{}, nil, sources{}, nil
	if !reflect.DeepEqual(standard, legacy) || len(legacy.Nets) != 3 || legacy.Web.Roles.Operator[0] != "bob" {
		t.Errorf("the configurations differ:\n%+v\n%+v", standard, legacy)
	}
}

func TestAliasErrors(t *testing.T) {
	t.Setenv("TTL", "soon")
	for _, c := range []struct{ old, new, want string }{
		{"cache_ttl: 2m", "cache_ttl: 2m, keep: 1m", `quorumta.yaml:11:35: "keep" and "cache_ttl" (at `},
		{"viewer: [ann]", "look: [ann], viewer: [di]", `are two names for the same key`},
		{"keep: {history: 3d}", "include: more.yaml", `more.yaml:2:1: "view" and "web" (at `},
		{"deduplicate: inside", "once: outside", "quorumta.yaml:6:46: "},
		{"upstreams: [{hosts: [a.example]}]", "ways_out: [{hosts: [a.example], weight: -1}]", "quorumta.yaml:13:57: "},
		{"cache_ttl: 2m", `keep: "${env.TTL}"`, "quorumta.yaml:11:27: "},
		{"tls: verify", "once: inside", `unknown key "once"`},
	} {
		path := writeConfig(t, strings.Replace(standardNames, c.old, c.new, 1))
		if err := os.WriteFile(filepath.Join(filepath.Dir(path), "more.yaml"), []byte("\nview: {}\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Load(path, ""); err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s: got %v, want one error with %s", c.new, err, c.want)
		}
	}
}
