package compile

import (
	"database/sql"
	"fmt"
	"log/slog"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/config"
	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/policy"
)

const withoutRouters = `node: n1
hostname: relay1.example.com
postmaster: postmaster@corp.example
cluster: {members: {n1: 127.0.0.1:7900}, tls: {ca: x, cert: x, key: x}}
nets: {own: [10.0.0.0/8]}
lookups:
  - {name: table, file: table}
  - {name: db, sql: {driver: sqlite, dsn: mail.db, query: "select value from entry where name = ?"}}
  - {name: broken, sql: {driver: sqlite, dsn: mail.db, query: "select value from absent where name = ?"}}
`

// loadWithTables loads a configuration whose tables have the alias info, and whose database has the domain db.example.
func loadWithTables(t *testing.T, more string) *config.File {
	t.Helper()
	dir := t.TempDir()
	db, err := sql.Open("sqlite", filepath.Join(dir, "mail.db"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Close() }()
	if _, err := db.Exec("create table entry (name, value); insert into entry values ('info', 'ann@corp.example'), ('db.example', 'ours')"); err != nil {
		t.Fatal(err)
	}
	const table = "info ann@corp.example\n@all.example rest@corp.example\n"
	text := strings.ReplaceAll(withoutRouters, "mail.db", filepath.Join(dir, "mail.db")) + more
	return loaded(t, dir, map[string]string{"quorumta.yaml": text, "x": "x", "table": table, "full": "a@corp.example b@corp.example\n"})
}

// routeFromOwnClient routes a recipient with the routers of f.
func routeFromOwnClient(t *testing.T, f *config.File, rcpt mail.Address) route.Decision {
	t.Helper()
	table, err := Routers(f, route.Options{}, opened(t, f).Tables, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return table.Route(t.Context(), route.Request{Input: &policy.Input{ClientIP: netip.MustParseAddr("10.0.0.1"), Rcpt: rcpt}})
}

type otherNode struct{}

func (otherNode) Contains(name string) bool { return name == "relay2.example.com" }

func TestBareAliasKeyTakesOnlyOurDomains(t *testing.T) {
	const trusted = "client.ip in nets.own"
	for _, c := range []struct{ accept, condition, options, domain, want string }{
		{trusted, "true", "", "customer.example", "relayed"},
		{trusted, "true", "", "all.example", "rest"},
		{trusted, "true", "", "relay1.example.com", "ann"},
		{trusted, "true", "", "relay2.example.com", "ann"},
		{trusted, "true", ", qualify_domain: Corp.example", "corp.example", "ann"},
		{trusted, "true", ", key: rcpt.local", "customer.example", "ann"},
		{trusted, `rcpt.domain == "shop.example"`, "", "shop.example", "ann"},
		{trusted, `rcpt.domain in lookups.db`, "", "db.example", "ann"},
		{trusted, `rcpt.local == "info"`, "", "customer.example", "ann"},
		{trusted, `rcpt.domain != "shop.example"`, "", "customer.example", "relayed"},
		{trusted, trusted, "", "customer.example", "relayed"},
		{trusted, trusted + ` || rcpt.domain == "shop.example"`, "", "customer.example", "relayed"},
		{trusted, trusted + ` || rcpt.domain == "shop.example"`, "", "shop.example", "ann"},
		{`rcpt.domain == "in.example"`, "true", "", "in.example", "ann"},
		{`rcpt.domain == "in.example"`, "true", "", "customer.example", "relayed"},
		{`rcpt.domain == "in.example" && rcpt.local != "info"`, "true", "", "in.example", "ann"},
		{`rcpt.domain == "in.example" && client.listener == "mx"`, "true", "", "in.example", "ann"},
		{`rcpt.domain == "in.example" && ` + trusted, "true", "", "in.example", "relayed"},
		{`rcpt.domain in lookups.db`, "true", "", "db.example", "ann"},
		{`rcpt.domain in lookups.broken`, "true", "", "db.example", "deferred"},
		{`rcpt.local == "postmaster"`, "true", "", "customer.example", "relayed"},
		{"true", "true", "", "customer.example", "relayed"},
	} {
		for _, source := range []string{"files: [table]", "lookups: [table]", "lookups: [db, table]"} {
			f := loadWithTables(t, fmt.Sprintf("policy: {rcpt: [{name: r, if: '%s', do: accept}]}\n"+
				"routers: [{name: aliases, if: '%s', redirect: {%s%s}}, {name: out, hosts: [192.0.2.1]}]\n", c.accept, c.condition, source, c.options))
			f.Env().BindHostnames(otherNode{})
			d := routeFromOwnClient(t, f, mail.Address{Local: "info", Domain: c.domain})
			got := map[route.Kind]string{route.Deliver: "relayed", route.Defer: "deferred"}[d.Kind]
			if d.Kind == route.Expand {
				got = d.Children[0].Address.Local
			}
			if got != c.want {
				t.Errorf("%+v with %s: got %q (%v)", c, source, got, d.Reply)
			}
		}
	}
}

func TestCAImpliesVerificationOfNamedHosts(t *testing.T) {
	const transports = "transports: [{name: private, smtp: {tls: {ca: x}}}, {name: smtp, smtp: {}}]\n"
	for router, want := range map[string]route.TLSMode{
		`hosts: [192.0.2.1], transport: private`:                              route.TLSVerify,
		`hosts: [192.0.2.1], transport: private, tls: try`:                    route.TLSTry,
		`hosts: [192.0.2.1]`:                                                  route.TLSTry,
		`hosts: ['${"private:[192.0.2.1]"}']`:                                 route.TLSVerify,
		`hosts: ['${"smtp:[192.0.2.1]"}'], transport: private`:                route.TLSTry,
		`upstreams: [{hosts: [192.0.2.1], transport: private}]`:               route.TLSVerify,
		`upstreams: [{hosts: [192.0.2.1], tls: require}], transport: private`: route.TLSRequire,
	} {
		f := loadWithTables(t, transports+"routers: [{name: out, "+router+"}]\n")
		if d := routeFromOwnClient(t, f, unknownRecipient()); d.Target.TLS != want {
			t.Errorf("%s: the TLS mode is %q (%v), want %q", router, d.Target.TLS, d.Reply, want)
		}
	}
	f := loadWithTables(t, transports+"routers: [{name: out, mx: {}, fallback: [192.0.2.9], transport: private}]\n")
	d := routeFromOwnClient(t, f, mail.Address{Local: "x", Domain: "[192.0.2.1]"})
	if hosts := d.Target.Hosts; d.Target.TLS != route.TLSTry || len(hosts) != 2 || hosts[0].Verify || !hosts[1].Verify {
		t.Errorf("got %+v (%v), want only the fallback host to be verified", d.Target, d.Reply)
	}
}

func TestConditionTestsClient(t *testing.T) {
	f := loadWithTables(t, `routers: [{name: out, mx: {}}]
policy: {rcpt: [{name: a, if: client.ip in nets.own, set: {inside: "1"}}, {name: b, if: sender.local == "x", set: {other: "1"}}]}
`)
	for condition, want := range map[string]bool{
		``: false, `from.domain == "client.example"`: false, `vars.other == "1"`: false,
		`client.login != ""`: true, `vars.inside == "1"`: true, `"inside" in vars`: true,
	} {
		if got := TestsClient(f, condition); got != want {
			t.Errorf("%s: got %v", condition, got)
		}
	}
}
