package setup

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/config"
	"quorumta/config/value"
)

func plan(t *testing.T) Plan {
	t.Helper()
	return Plan{
		Dir: t.TempDir(), Nodes: PlanNodesOnOneHost(3, "127.0.0.1", 7900),
		Domain: "localdomain", Smarthost: "127.0.0.1:2525", Now: time.Now(),
	}
}

func TestNodesTrustEachOtherAndNotTheMailCertificate(t *testing.T) {
	p := plan(t)
	if err := Write(p); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(p.Dir, "n1", "ca.pem"))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(text) {
		t.Fatal("no CA in ca.pem")
	}
	verify := func(name string) error {
		pair, err := tls.LoadX509KeyPair(filepath.Join(p.Dir, name+".pem"), filepath.Join(p.Dir, name+".key"))
		if err != nil {
			t.Fatal(err)
		}
		_, err = pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
		return err
	}
	for _, name := range []string{"n1/n1", "n2/n2", "n3/n3", "admin/admin"} {
		if err := verify(name); err != nil {
			t.Errorf("verify(%s) = %v, want nil", name, err)
		}
	}
	if verify("n1/mx") == nil {
		t.Error("the SMTP certificate is accepted as a cluster certificate")
	}
}

func TestKeyFilesArePrivate(t *testing.T) {
	p := plan(t)
	if err := Write(p); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"ca.key", "n1/ca.key", "n1/n1.key", "n1/mx.key", "n1/first-start.json", "admin/admin.key"} {
		info, err := os.Stat(filepath.Join(p.Dir, name))
		if err != nil {
			t.Fatal(err)
		}
		if info.Mode().Perm() != 0o600 {
			t.Errorf("mode of %s = %o, want 600", name, info.Mode().Perm())
		}
	}
}

func TestFirstStartNamesAllMembers(t *testing.T) {
	p := plan(t)
	if err := Write(p); err != nil {
		t.Fatal(err)
	}
	seen := map[string]FirstStart{}
	for _, n := range p.Nodes {
		text, err := os.ReadFile(filepath.Join(p.Dir, n.Name, FirstStartFile))
		if err != nil {
			t.Fatal(err)
		}
		var f FirstStart
		if err := json.Unmarshal(text, &f); err != nil {
			t.Fatal(err)
		}
		if f.Node != n.Name || len(f.Incarnations) != 3 || len(f.Cluster) != 32 {
			t.Errorf("first-start file of %s = %+v, want its name, a cluster ID and 3 incarnations", n.Name, f)
		}
		seen[n.Name] = f
	}
	if seen["n1"].Incarnations["n2"] != seen["n2"].Incarnations["n2"] || seen["n1"].Incarnations["n1"] == seen["n1"].Incarnations["n2"] {
		t.Errorf("incarnations differ or repeat: %v", seen)
	}
}

func TestDifferentSettingsYieldDifferentClusterIDs(t *testing.T) {
	file := func(shards, replicas int) *config.File {
		return &config.File{Cluster: value.Cluster{Shards: shards, Replicas: replicas}}
	}
	first := FirstStart{Cluster: "c1"}
	if id := FirstStartClusterID(first, file(0, 3)); id != "c1" {
		t.Errorf("Founding() with default settings = %s, want c1", id)
	}
	seen := map[string]bool{"c1": true}
	for _, f := range []*config.File{file(0, 1), file(0, 5), file(6, 3), file(6, 5)} {
		id := FirstStartClusterID(first, f)
		if seen[id] || len(id) != 32 || id != FirstStartClusterID(first, f) {
			t.Errorf("Founding() with %d shards and %d replicas = %s, want a stable, distinct ID", f.Cluster.Shards, f.Cluster.Replicas, id)
		}
		seen[id] = true
	}
	first.Joining = true
	if id := FirstStartClusterID(first, file(6, 5)); id != "c1" {
		t.Errorf("Founding() for a node joining c1 = %s, want c1", id)
	}
}

func TestConfigurationIsClosedUnlessOnLoopback(t *testing.T) {
	p := plan(t)
	p.Nodes = PlanNodesOnHosts(map[string]string{"n1": "10.0.0.1"}, []string{"n1"}, 7900)
	if err := Write(p); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(p.Dir, "n1", "quorumta.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(text), "nets.loopback") || strings.Contains(string(text), "nets.private") || !strings.Contains(string(text), "trusted: []") {
		t.Errorf("the configuration trusts a network, want none:\n%s", text)
	}
}

func TestNothingIsOverwritten(t *testing.T) {
	p := plan(t)
	if err := Write(p); err != nil {
		t.Fatal(err)
	}
	if err := Write(p); !errors.Is(err, ErrExists) {
		t.Errorf("second Write() = %v, want ErrExists", err)
	}
}

// TestExistingCAIsNotOverwritten covers another cluster's files in the same directory.
func TestExistingCAIsNotOverwritten(t *testing.T) {
	for _, name := range []string{"ca.pem", "ca.key", "admin"} {
		dir := t.TempDir()
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte("theirs"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := Write(Plan{Dir: dir, Nodes: PlanNodesOnOneHost(1, "127.0.0.1", 7900), Domain: "localdomain", Now: time.Now()}); !errors.Is(err, ErrExists) {
			t.Errorf("Write() with existing %s = %v, want ErrExists", name, err)
		}
		files, _ := os.ReadDir(dir)
		if text, err := os.ReadFile(path); string(text) != "theirs" || len(files) != 1 {
			t.Errorf("%s = %q in directory %v (error %v), want it unchanged and nothing added", name, text, files, err)
		}
	}
}

// MX records of untrusted domains must not lead to internal addresses.
func TestGeneratedRouterIgnoresInternalAddresses(t *testing.T) {
	for _, host := range []string{"127.0.0.1", "192.0.2.1"} {
		p := plan(t)
		p.Smarthost, p.Nodes = "", PlanNodesOnHosts(map[string]string{"n1": host}, []string{"n1"}, 7900)
		if err := Write(p); err != nil {
			t.Fatal(err)
		}
		f, err := config.Load(filepath.Join(p.Dir, "n1", "quorumta.yaml"), "")
		if err != nil {
			t.Fatal(err)
		}
		r := f.Routers[len(f.Routers)-1]
		if r.MX == nil || len(r.IgnoreTargetHosts) != 1 {
			t.Fatalf("last router = %+v, want MX with one ignore_target_hosts entry", r)
		}
		for addr, want := range map[string]bool{
			"127.0.0.1": true, "::1": true, "10.1.2.3": true, "172.31.0.1": true, "192.168.1.1": true, "169.254.169.254": true, "::ffff:10.0.0.1": true,
			"fe80::1": true, "fd12::1": true, "100.64.0.1": true, "0.0.0.0": true, "172.32.0.1": false, "198.51.100.1": false, "2001:db8::1": false,
		} {
			if got := f.Env().InNetwork(netip.MustParseAddr(addr), r.IgnoreTargetHosts[0]); got != want {
				t.Errorf("%s is ignored: %t, want %t", addr, got, want)
			}
		}
	}
}

// TestPlanWithFiveNodes checks that shards get five replicas and tolerate two failures, and that ACME can be
// enabled.
func TestPlanWithFiveNodes(t *testing.T) {
	p := plan(t)
	hosts, names := map[string]string{}, []string{"n1", "n2", "n3", "n4", "n5"}
	for i, name := range names {
		hosts[name] = fmt.Sprintf("192.0.2.%d", i+1)
	}
	p.Nodes, p.Domain, p.Signed = PlanNodesOnHosts(hosts, names, 7900), "corp.example", true
	if err := Write(p); err != nil {
		t.Fatal(err)
	}
	f, err := config.Load(filepath.Join(p.Dir, "n2", "quorumta.yaml"), "")
	if err != nil {
		t.Fatal(err)
	}
	if f.Cluster.Replicas != 5 || p.ToleratedFailures() != 2 {
		t.Errorf("%d replicas tolerate %d failures, want 5 and 2", f.Cluster.Replicas, p.ToleratedFailures())
	}
	if f.Listeners[0].Certificate != "public" || f.TLS.ACME.HTTP != ":80" || !slices.Contains(f.ACME.Certificates[0].Names, "n5.corp.example") {
		t.Errorf("listener, TLS, ACME = %+v, %+v, %+v; want a public ACME certificate for n5", f.Listeners[0], f.TLS, f.ACME)
	}
	for nodes, want := range map[int]int{1: 0, 2: 0, 3: 1, 4: 1, 7: 2} {
		if p.Nodes = PlanNodesOnOneHost(nodes, "127.0.0.1", 7900); p.ToleratedFailures() != want {
			t.Errorf("%d nodes tolerate %d failures, want %d", nodes, p.ToleratedFailures(), want)
		}
	}
}

// TestPostmasterGetsTheMailOfAllMachines matters because any node may route mail for another node's local
// accounts.
func TestPostmasterGetsTheMailOfAllMachines(t *testing.T) {
	p := plan(t)
	p.Postmaster = "ops@corp.example"
	if err := Write(p); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(p.Dir, "n2", "quorumta.yaml")
	if _, err := config.Load(path, ""); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	_, routers, _ := strings.Cut(string(text), "\nrouters:")
	first, _, _ := strings.Cut(routers, "{name: smarthost")
	for _, want := range append(p.Hostnames(), p.Postmaster) {
		if !strings.Contains(first, `"`+want+`"`) {
			t.Errorf("the first router lacks %s: %s", want, first)
		}
	}
}

func TestASingleNodeMayHaveMailboxes(t *testing.T) {
	p := plan(t)
	p.Nodes, p.Mailboxes, p.Aliases = p.Nodes[:1], true, filepath.Join(t.TempDir(), "aliases")
	if err := os.WriteFile(p.Aliases, []byte("postmaster: root\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := Write(p); err != nil {
		t.Fatal(err)
	}
	f, err := config.Load(filepath.Join(p.Dir, "n1", "quorumta.yaml"), "")
	if err != nil {
		t.Fatal(err)
	}
	if r := f.Routers; len(r) != 5 || r[0].Name != "aliases" || r[1].Name != "accounts" {
		t.Errorf("routers = %+v, want 5, starting with aliases and accounts", r)
	}
}

// The directory of a node with its own host becomes /etc/quorumta, which is no place for a queue. Nodes that
// share a host must not share a data directory.
func TestQueueIsNotInEtc(t *testing.T) {
	for host, want := range map[string]string{"192.0.2.1": "/var/lib/quorumta/data", "mx.corp.example": "/var/lib/quorumta/data", "127.0.0.2": ""} {
		p := plan(t)
		p.Nodes = PlanNodesOnHosts(map[string]string{"n1": host}, []string{"n1"}, 7900)
		if err := Write(p); err != nil {
			t.Fatal(err)
		}
		f, err := config.Load(filepath.Join(p.Dir, "n1", "quorumta.yaml"), "")
		if err != nil {
			t.Fatal(err)
		}
		if want = cmp.Or(want, filepath.Join(p.Dir, "n1", "data")); f.DataDir != want {
			t.Errorf("the node on %s keeps its queue in %s, want %s", host, f.DataDir, want)
		}
	}
	for dir, want := range map[string]string{"/etc/quorumta": "/var/lib/quorumta/n2", "/etc": "/var/lib/quorumta/n2", "/etcetera": "", "/srv/etc/q": ""} {
		page := nodeSettings{Name: "n2"}
		if moveDataOutOfEtc(&page, dir); page.Data != want {
			t.Errorf("data for a cluster in %s = %q, want %q", dir, page.Data, want)
		}
	}
}

func TestSmarthostCredentialsNameTheirHost(t *testing.T) {
	p := plan(t)
	p.Smarthost, p.Login = "smtp.isp.example:587", &SmarthostLogin{User: `CORP\relay`, Password: []byte("sesame\n")}
	m := Machine{Plan: p, Hostname: "mx1.corp.example", State: "/var/lib/q", Run: "/run/q", User: "root"}
	m.Dir, m.Nodes = t.TempDir(), PlanMachineNode("127.0.0.1", 7900)
	machine, err := m.Write()
	if err = errors.Join(err, Write(p)); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{machine, filepath.Join(p.Dir, "n1", configFile)} {
		f, err := config.Load(path, "")
		if err != nil {
			t.Fatal(err)
		}
		own, last := f.Transports[len(f.Transports)-1], f.Routers[len(f.Routers)-1]
		if l := own.SMTP.Auth[0]; len(l.Hosts) != 1 || l.Hosts[0] != p.Smarthost ||
			l.User != p.Login.User || last.Transport != own.Name || last.TLS != "verify" {
			t.Errorf("%s has the credentials %+v and the router %+v", path, l, last)
		}
	}
}
