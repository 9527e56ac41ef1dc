// Package dnstest starts real name servers for tests: Knot serving signed zones, and Unbound validating them.
package dnstest

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"

	"quorumta/internal/testenv"
)

// State is the DNSSEC state of a zone.
type State uint8

// DNSSEC states. All zones are children of "example", which is signed and is the trust anchor.
const (
	// Signed zones are secure.
	Signed State = 0
	// Unsigned zones have no DS record and are insecure.
	Unsigned State = 1
	// Expired zones have outdated signatures and are bogus.
	Expired State = 2
	// Broken zones have a DS record that matches no key and are bogus.
	Broken State = 3
)

// Zone is a test zone, served as NAME.example.
type Zone struct {
	Name  string
	State State
	// Records are lines of a master file, relative to the zone.
	Records string
}

// Servers is a running pair of name servers.
type Servers struct {
	// Resolver is the loopback address of the validating resolver.
	Resolver netip.AddrPort
	dir      string
}

// Start runs the servers until the test ends. If a program is missing, it skips the test, or fails it in CI.
func Start(t testing.TB, zones ...Zone) *Servers {
	t.Helper()
	testenv.RequireProgram(t, "knot", "knotd")
	testenv.RequireProgram(t, "unbound", "unbound")
	testenv.RequireProgram(t, "ldnsutils", "ldns-signzone")
	s := &Servers{dir: t.TempDir()}
	port := uint16(53) // C library resolvers use no other port
	if os.Geteuid() != 0 {
		port = testenv.ReserveAddress(t).Port()
	}
	s.Resolver = netip.AddrPortFrom(RandomLoopback(), port)
	source := testenv.ReserveAddress(t).Port()
	var delegations strings.Builder
	for _, z := range zones {
		delegations.WriteString(s.sign(t, z))
	}
	s.sign(t, Zone{Records: delegations.String()})
	s.startKnot(t, zones, source)
	s.startUnbound(t, zones, source)
	return s
}

// RandomLoopback returns a random loopback address, for a server that must listen on a well-known port.
func RandomLoopback() netip.Addr {
	var n [3]byte
	_, _ = rand.Read(n[:])
	return netip.AddrFrom4([4]byte{127, 64 | n[0]>>2, n[1], n[2] | 1})
}

// Command returns a command that uses the test resolver as its system resolver. It requires root, because it
// replaces resolv.conf in a private mount namespace.
func (s *Servers) Command(ctx context.Context, t testing.TB, program string, args ...string) *exec.Cmd {
	t.Helper()
	testenv.RequireRoot(t, "the program gets another resolv.conf")
	conf := filepath.Join(s.dir, "resolv.conf")
	s.write(t, "resolv.conf", "nameserver "+s.Resolver.Addr().String()+"\noptions trust-ad\n")
	script := `mount --bind "$0" /etc/resolv.conf && exec "$@"`
	return exec.CommandContext(ctx, "unshare", append([]string{"-m", "sh", "-c", script, conf, program}, args...)...)
}

func (z Zone) domain() string {
	if z.Name == "" {
		return "example"
	}
	return z.Name + ".example"
}

// sign writes and, unless it is Unsigned, signs a zone file. It returns the delegation records for the parent
// zone.
func (s *Servers) sign(t testing.TB, z Zone) string {
	t.Helper()
	domain := z.domain()
	text := "$ORIGIN " + domain + ".\n$TTL 300\n@ SOA ns admin 1 3600 900 86400 60\n@ NS ns\nns A 127.0.0.1\n" + z.Records + "\n"
	delegation := z.Name + " NS ns." + domain + ".\nns." + domain + ". A 127.0.0.1\n"
	if z.State == Unsigned {
		s.write(t, domain+".signed", text)
		return delegation
	}
	s.write(t, domain, text)
	key := strings.TrimSpace(s.run(t, "ldns-keygen", "-a", "ECDSAP256SHA256", "-k", domain))
	sign := []string{"-f", domain + ".signed", domain, key}
	if z.State == Expired {
		sign = append([]string{"-i", "20200101", "-e", "20200201"}, sign...)
	}
	s.run(t, "ldns-signzone", sign...)
	ds, err := os.ReadFile(filepath.Join(s.dir, key+".ds"))
	if err != nil {
		t.Fatal(err)
	}
	anchor := strings.TrimSpace(string(ds))
	if z.State == Broken {
		digit := "0"
		if strings.HasSuffix(anchor, digit) {
			digit = "1"
		}
		anchor = anchor[:len(anchor)-1] + digit
	}
	if z.Name == "" {
		s.write(t, "anchor", anchor+"\n")
	}
	return delegation + anchor + "\n"
}

// startKnot starts the authoritative server for the zones.
func (s *Servers) startKnot(t testing.TB, zones []Zone, port uint16) {
	t.Helper()
	var conf strings.Builder
	conf.WriteString(fmt.Sprintf("server:\n  rundir: %q\n  listen: 127.0.0.1@%d\nlog:\n  - target: stderr\n    any: warning\ndatabase:\n  storage: %[1]q\n"+
		"template:\n  - id: default\n    storage: %[1]q\n    zonefile-sync: -1\n    journal-content: none\nzone:\n", s.dir, port))
	for _, z := range append(zones, Zone{}) {
		conf.WriteString(fmt.Sprintf("  - domain: %s\n    file: %[1]s.signed\n", z.domain()))
	}
	s.write(t, "knot.conf", conf.String())
	s.start(t, "knotd", "-c", filepath.Join(s.dir, "knot.conf"))
	s.await(t, "knot", netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), port), "example.")
}

// startUnbound starts the validating resolver, which queries Knot on port source.
func (s *Servers) startUnbound(t testing.TB, zones []Zone, source uint16) {
	t.Helper()
	var conf strings.Builder
	conf.WriteString(fmt.Sprintf("server:\n  directory: %q\n  chroot: \"\"\n  username: \"\"\n  pidfile: \"\"\n  use-syslog: no\n  do-daemonize: no\n"+
		"  interface: %s\n  port: %d\n  do-ip6: no\n  do-not-query-localhost: no\n  num-threads: 1\n  module-config: \"validator iterator\"\n"+
		"  trust-anchor-file: \"anchor\"\n  val-log-level: 1\n  ede: yes\nremote-control:\n  control-enable: no\n", s.dir, s.Resolver.Addr(), s.Resolver.Port()))
	for _, z := range append(zones, Zone{}) {
		conf.WriteString(fmt.Sprintf("stub-zone:\n  name: %q\n  stub-addr: 127.0.0.1@%d\n", z.domain(), source))
	}
	// Keep all queries local: Knot refuses names outside its zones.
	conf.WriteString(fmt.Sprintf("stub-zone:\n  name: \".\"\n  stub-addr: 127.0.0.1@%d\n", source))
	s.write(t, "unbound.conf", conf.String())
	s.start(t, "unbound", "-d", "-p", "-c", filepath.Join(s.dir, "unbound.conf"))
	s.await(t, "unbound", s.Resolver, "example.")
}

// start runs a server until the test ends, and logs its output if the test fails.
func (s *Servers) start(t testing.TB, program string, args ...string) {
	t.Helper()
	cmd := exec.Command(program, args...)
	var output strings.Builder
	cmd.Stdout = &output
	cmd.Stderr = &output
	cmd.Dir = s.dir
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("%s said:\n%s", program, output.String())
		}
	})
}

// await blocks until the server at addr answers queries for zone.
func (s *Servers) await(t testing.TB, name string, addr netip.AddrPort, zone string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	m := new(dns.Msg)
	m.SetQuestion(zone, dns.TypeSOA)
	client := dns.Client{Timeout: 200 * time.Millisecond}
	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()
	for {
		reply, _, err := client.ExchangeContext(ctx, m, addr.String())
		if err == nil && len(reply.Answer) > 0 {
			return
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			t.Fatalf("%s does not answer at %s: %v, %v", name, addr, reply, err)
		}
	}
}

// run runs a program in the servers' directory and returns its output.
func (s *Servers) run(t testing.TB, program string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir = s.dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", program, strings.Join(args, " "), err, out)
	}
	return string(out)
}

// write creates a file in the servers' directory.
func (s *Servers) write(t testing.TB, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}
