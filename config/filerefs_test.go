package config

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"quorumta/config/schema"
)

func TestNeeds(t *testing.T) {
	t.Setenv("KEYS", "/keys")
	const text = `
cluster: {tls: {ca_key: ca.key}}
listeners: [{address: ":25"}, {address: run/smtp}]
logins: [{password: lookups.users.get(login), dovecot: "host:1 run/auth"}, {command: [/bin/login, /etc/x]}]
lookups:
  - {name: users, file: passwd}
  - {name: hosted, file: "by[1]/${domain}.txt"}
  - {name: late, file: /panel/table, optional: true}
  - {name: lite, sql: {driver: sqlite, dsn: a.db}}
  - {name: pg, sql: {driver: postgres, dsn: "host=db"}}
dkim:
  - key: 'from.domain == "x.example" ? "x.key" : from.domain == "" ? "" : "dkim/s1-" + from.domain + ".key"'
  - key: 'env.KEYS + "/" + {"a": "a.key"}[from.domain]'
batv: {keys: {1: batv.key}}
log: {to: "udp://log.example:514"}
`
	f, err := Decode([]byte(text), "/etc/q/q.yaml", Options{BaseDir: func(n FileRef) string {
		if n.NodeSpecific {
			return ""
		}
		return "/v2"
	}})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, n := range f.FileRefs() {
		line := fmt.Sprint(n.Key, " ", n.Kind, " ", n.ConfiguredPath, " ", n.Path, " ", n.Pattern)
		for i, set := range []bool{n.Secret, n.IsNodeIdentity, n.NodeSpecific, n.Optional} {
			if set {
				line += []string{"+secret", "+own", "+local", "+optional"}[i]
			}
		}
		got = append(got, strings.TrimSpace(line))
	}
	if d := cmp.Diff([]string{
		"data output /var/lib/quorumta /var/lib/quorumta +local",
		"cluster.tls.ca_key file ca.key /etc/q/ca.key +secret+own+local",
		"admin.socket output /run/quorumta/admin.sock /run/quorumta/admin.sock +local",
		"listeners[1].address output run/smtp /etc/q/run/smtp +local",
		"logins[0].dovecot[1] socket run/auth /v2/run/auth",
		"logins[1].command[0] program /bin/login /bin/login",
		"lookups[0].file file passwd /v2/passwd +secret",
		"lookups[1].file directory by[1] /v2/by[1] *.txt+optional",
		"lookups[2].file file /panel/table /panel/table +optional",
		"lookups[3].sql.dsn file a.db /v2/a.db",
		"dkim[0].key file x.key /v2/x.key +secret",
		"dkim[0].key directory dkim /v2/dkim s1-*.key+secret+optional",
		"dkim[1].key file /keys/a.key /keys/a.key +secret",
		"batv.keys.1 file batv.key /v2/batv.key +secret",
	}, got); d != "" {
		t.Error(d)
	}
	if f.Lookups[1].File != "/v2/by[1]/${domain}.txt" || f.BATV.Keys["1"] != "/v2/batv.key" || f.BaseDir("dkim[0].key") != "/v2" {
		t.Errorf("the values do not use the base: %s, %s, %s", f.Lookups[1].File, f.BATV.Keys["1"], f.BaseDir("dkim[0].key"))
	}
}

func TestNeedFiles(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "[x]")
	if err := os.MkdirAll(dir+"/sub.key", 0o700); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"a.key", "a.txt", "sub.key/b"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for n, want := range map[FileRef][]string{
		{Kind: schema.Directory, Path: dir, Pattern: "*.key"}: {dir + "/a.key"},
		{Kind: schema.Directory, Path: dir}:                   {dir + "/a.key", dir + "/a.txt", dir + "/sub.key/b"},
		{Kind: schema.Directory, Path: dir + "/missing"}:      nil,
		{Kind: schema.File, Path: dir + "/a.txt"}:             {dir + "/a.txt"},
		{Kind: schema.Output, Path: dir + "/a.txt"}:           nil,
	} {
		if got, err := n.Files(); err != nil || !slices.Equal(got, want) {
			t.Errorf("Files() of %+v = %v, %v; want %v", n, got, err, want)
		}
	}
}

func TestInlineSecrets(t *testing.T) {
	t.Setenv("X", "hush")
	for text, want := range map[string]string{
		`transports: [{smtp: {auth: {password: hush}}}]`:                                   "transports[0].smtp.auth[0].password",
		`transports: [{smtp: {auth: {password: "${env.X}"}}}]`:                             "",
		`transports: [{http: {headers: {Authorization: hush, X-Site: a}}}]`:                "transports[0].http.headers.Authorization",
		`lookups: [{sql: {dsn: "postgres://u:hush@${env.X}/db"}}]`:                         "lookups[0].sql.dsn",
		`lookups: [{sql: {dsn: "postgres://u:${env.X}@host/db"}}]`:                         "",
		`lookups: [{sql: {dsn: "password='${env.X}' host=db"}}]`:                           "",
		`logins: [{password: '"$6$hush"'}]`:                                                "logins[0].password",
		`{logins: [{password: lookups.u.get(login)}], lookups: [{name: u, pairs: a=b}]}`:   "lookups[0].pairs",
		`{logins: [{password: lookups.u.get(login)}], lookups: [{name: usa, pairs: a=b}]}`: "",
	} {
		f, err := Decode([]byte(text), "q.yaml", Options{})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, s := range f.InlineSecrets() {
			got = append(got, s.Key)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("InlineSecrets() of %s = %v, want %q", text, got, want)
		}
	}
}

// A key that is documented as a path would otherwise be left unresolved, and out of pushes.
func TestPathsAreDeclared(t *testing.T) {
	for _, k := range Schema().Keys() {
		secret := strings.Contains(k.Description, "mode 0600")
		if (strings.Contains(k.Type, "path") || strings.HasSuffix(k.Name, "_file")) && k.PathUse.Kind == "" || secret && !k.PathUse.Secret {
			t.Errorf("the path tag of %s does not match its documentation", k.Path)
		}
	}
}
