package compile

import (
	"database/sql"
	"log/slog"
	"path/filepath"
	"testing"

	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/policy"
)

const withRoutes = `node: n1
hostname: relay1.example.com
postmaster: postmaster@corp.example
cluster: {members: {n1: 127.0.0.1:7900}, tls: {ca: x, cert: x, key: x}}
lookups:
  - {name: routes, file: transport}
  - {name: customers, sql: {driver: sqlite, dsn: customers.db, query: "select host from route where domain = ?", args: [key]}}
transports: [{name: boxes, lmtp: {}}]
routers:
  - {name: table, hosts: ["${lookups.routes.find(rcpt)}"]}
  - {name: sql, hosts: ["${lookups.customers.get(rcpt.domain)}"], fallback: ["${env.QUORUMTA_TEST_HOST:-192.0.2.9}"]}
`

// TestHostsComeFromTransportTableOrDatabase routes by a Postfix transport table and by SQL.
func TestHostsComeFromTransportTableOrDatabase(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	db, err := sql.Open("sqlite", filepath.Join(dir, "customers.db"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := db.Exec("create table route (domain text, host text); insert into route values ('c.example', '[192.0.2.3]:2525')"); err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	f := loaded(t, dir, map[string]string{
		"quorumta.yaml": withRoutes, "x": "x",
		"transport": "a.example smtp:[192.0.2.1]:26\n.a.example relay:[192.0.2.2]\nann@a.example boxes:[192.0.2.4]\nold.example error:5.1.6 We have moved\n",
	})
	o := opened(t, f)
	table, err := Routers(f, route.Options{}, o.Tables, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	for rcpt, want := range map[mail.Address]string{
		{Local: "x", Domain: "a.example"}:     "192.0.2.1:26 smtp try",
		{Local: "x", Domain: "sub.a.example"}: "192.0.2.2:25 smtp try",
		{Local: "ann", Domain: "a.example"}:   "192.0.2.4:24 boxes try",
		{Local: "x", Domain: "c.example"}:     "192.0.2.3:2525 smtp try or 192.0.2.9:25",
		{Local: "x", Domain: "old.example"}:   "550 5.1.6 We have moved",
		{Local: "x", Domain: "other.example"}: "550 5.1.2 no route to this address",
	} {
		d := table.Route(t.Context(), route.Request{Input: &policy.Input{Rcpt: rcpt}})
		got := d.Target.Key
		if d.Kind != route.Deliver {
			got = d.Reply.String()
		}
		if got != want {
			t.Errorf("Route(%s) = %s, want %s", rcpt, got, want)
		}
	}
}
