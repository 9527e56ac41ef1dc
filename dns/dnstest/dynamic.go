package dnstest

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"testing"
	"time"

	"github.com/miekg/dns"

	"quorumta/internal/testenv"
)

// Dynamic is a Knot server whose root zone holds all names and can be changed (RFC 2136).
type Dynamic struct {
	// Address is its loopback address.
	Address netip.AddrPort
}

// StartDynamic serves the given master file lines until the test ends. Their names must be absolute. Queries for
// names in servfail.example fail.
func StartDynamic(t testing.TB, records string) *Dynamic {
	t.Helper()
	testenv.RequireProgram(t, "knot", "knotd")
	s := &Servers{dir: t.TempDir()}
	d := &Dynamic{Address: testenv.ReserveAddress(t)}
	s.write(t, "root.zone", "$TTL 300\n. SOA ns.example. admin.example. 1 3600 900 86400 60\n. NS ns.example.\nns.example. A 127.0.0.1\n"+records+"\n")
	s.write(t, "knot.conf", fmt.Sprintf("server:\n  rundir: %q\n  listen: %s@%d\n  udp-workers: 1\n  tcp-workers: 1\n  background-workers: 1\n"+
		"log:\n  - target: stderr\n    any: warning\ndatabase:\n  storage: %[1]q\nacl:\n  - id: local\n    address: 127.0.0.0/8\n    action: update\n"+
		"template:\n  - id: default\n    storage: %[1]q\n    zonefile-sync: -1\n    journal-content: none\n"+
		"zone:\n  - domain: .\n    file: root.zone\n    acl: local\n  - domain: servfail.example\n    file: missing.zone\n", s.dir, d.Address.Addr(), d.Address.Port()))
	s.start(t, "knotd", "-c", filepath.Join(s.dir, "knot.conf"))
	s.await(t, "knot", d.Address, ".")
	return d
}

// Update removes and adds the records in master file lines. A line is removed only if it matches exactly.
func (d *Dynamic) Update(t testing.TB, remove, add []string) {
	t.Helper()
	parse := func(lines []string) (all []dns.RR) {
		for _, line := range lines {
			rr, err := dns.NewRR(line)
			if err != nil || rr == nil {
				t.Fatalf("%q is not a record: %v", line, err)
			}
			all = append(all, rr)
		}
		return all
	}
	m := new(dns.Msg).SetUpdate(".")
	m.Remove(parse(remove))
	m.Insert(parse(add))
	client := dns.Client{Net: "tcp", Timeout: time.Minute}
	if reply, _, err := client.ExchangeContext(t.Context(), m, d.Address.String()); err != nil || reply.Rcode != dns.RcodeSuccess {
		t.Fatalf("the update failed: %v, %v", reply, err)
	}
}
