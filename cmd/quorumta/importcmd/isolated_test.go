package importcmd

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"quorumta/internal/testenv"
)

// isolatedVariable is set in the process that runs inside the namespaces.
const isolatedVariable = "QUORUMTA_TEST_ISOLATED"

// isolation prepares the namespaces: a fixed host name, a resolver on loopback, and a temporary directory whose
// parents are not world-writable, as Sendmail demands.
const isolation = `set -e
ip link set lo up
hostname relay.corp.example
mount -t tmpfs -o mode=755 tmpfs /mnt
echo 'nameserver 127.0.0.1' >/mnt/resolv.conf
mount --bind /mnt/resolv.conf /etc/resolv.conf
TMPDIR=/mnt exec "$@"`

// isolated runs body in a copy of the test process that has its own network, with serveDNS as its resolver. Exim
// and Sendmail query DNS for nearly every address, and cannot be given another server. env adds to its environment.
func isolated(t *testing.T, body func(), env ...string) {
	t.Helper()
	if os.Getenv(isolatedVariable) != "" {
		serveDNS(t)
		body()
		return
	}
	testenv.RequireRoot(t, "creates network and mount namespaces")
	testenv.RequireProgram(t, "iproute2", "ip")
	cmd := exec.CommandContext(t.Context(), "unshare", "--mount", "--net", "--uts", "/bin/sh", "-c", isolation, "sh", os.Args[0],
		"-test.run=^"+t.Name()+"$",
		fmt.Sprint("-configurations=", *configurations), fmt.Sprint("-mailed=", *mailed), fmt.Sprint("-first-seed=", *firstSeed), "-test.v")
	cmd.Env = append(append(os.Environ(), env...), isolatedVariable+"=1")
	out, err := cmd.CombinedOutput()
	for line := range strings.Lines(string(out)) {
		if !strings.HasPrefix(line, "=== ") && !strings.Contains(line, "--- PASS") {
			t.Log(strings.TrimRight(line, "\n"))
		}
	}
	if err != nil {
		t.Fatal(err)
	}
}

// serveDNS answers queries on 127.0.0.1:53 until the test ends. Every name has an address and a mail host, except
// for single labels, reverse names and those in nx.example. The blocklist bl.example lists 203.0.113.66.
// The names of hopKinds have their own records.
func serveDNS(t *testing.T) {
	t.Helper()
	conn, err := new(net.ListenConfig).ListenPacket(t.Context(), "udp", "127.0.0.1:53")
	if err != nil {
		t.Fatal(err)
	}
	server := &dns.Server{PacketConn: conn, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) {
		m := new(dns.Msg).SetReply(q)
		m.RecursionAvailable = true
		name, kind := strings.ToLower(q.Question[0].Name), q.Question[0].Qtype
		header := dns.RR_Header{Name: q.Question[0].Name, Rrtype: kind, Class: dns.ClassINET, Ttl: 300}
		address := net.IPv4(203, 0, 113, 10)
		switch {
		case strings.HasSuffix(name, ".hop.example.") || strings.HasSuffix(name, ".alias.example."):
			m.Answer = hopRecords(name, kind)
			kind = dns.TypeNone
		case name == "1.0.0.127.in-addr.arpa." && kind == dns.TypePTR: // as resolvers do (RFC 6761, section 6.3)
			m.Answer = append(m.Answer, &dns.PTR{Hdr: header, Ptr: "localhost."})
		case name == "localhost." && kind == dns.TypeA:
			address = net.IPv4(127, 0, 0, 1)
		case name == "66.113.0.203.bl.example." || name == "2.0.0.127.bl.example.":
			address = net.IPv4(127, 0, 0, 2)
		case name[0] <= '9' || strings.Count(name, ".") < 2 || strings.Contains(name, "nx.example.") ||
			strings.Contains(name, ".example.corp.") || strings.HasSuffix(name, ".arpa."):
			m.Rcode, kind = dns.RcodeNameError, dns.TypeNone
		}
		switch kind {
		case dns.TypeA:
			m.Answer = append(m.Answer, &dns.A{Hdr: header, A: address})
		case dns.TypeMX:
			m.Answer = append(m.Answer, &dns.MX{Hdr: header, Preference: 10, Mx: "mx.anywhere.example."})
		}
		_ = w.WriteMsg(m) // the client retries
	})}
	done := make(chan error)
	go func() { done <- server.ActivateAndServe() }()
	t.Cleanup(func() {
		if err := errors.Join(conn.Close(), <-done); err != nil && !errors.Is(err, net.ErrClosed) {
			t.Error(err)
		}
	})
}

// hopRecords answers a query for a name of hopKinds, following its aliases.
func hopRecords(name string, kind uint16) []dns.RR {
	label, zone, _ := strings.Cut(name, ".")
	header := dns.RR_Header{Name: name, Rrtype: kind, Class: dns.ClassINET, Ttl: 300}
	if next := map[string]string{"alias.example.": ".via.alias.example.", "via.alias.example.": ".hop.example."}[zone]; next != "" {
		header.Rrtype = dns.TypeCNAME
		alias := []dns.RR{&dns.CNAME{Hdr: header, Target: label + next}}
		if kind == dns.TypeCNAME {
			return alias
		}
		return append(alias, hopRecords(label+next, kind)...)
	}
	for i := range hopKinds {
		if hopKinds[i].name == label && kind == dns.TypeA {
			return []dns.RR{&dns.A{Hdr: header, A: hopAddress(i)}}
		}
	}
	return nil
}

// chooser makes the random choices of a generator.
type chooser struct{ *rand.Rand }

// one returns one of the choices.
func (c chooser) one(choices ...string) string { return choices[c.IntN(len(choices))] }

// subset returns up to n different choices in random order.
func (c chooser) subset(n int, choices ...string) (chosen []string) {
	for _, i := range c.Perm(len(choices))[:c.IntN(min(n, len(choices))+1)] {
		chosen = append(chosen, choices[i])
	}
	return chosen
}

// lines is like subset, but returns the choices as the lines of a file.
func (c chooser) lines(n int, choices ...string) string {
	return strings.Join(append(c.subset(n, choices...), ""), "\n")
}
