package setup

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorumta/cluster/control"
	"quorumta/config"
	"quorumta/config/value"
	"quorumta/node/pki"
)

// admitted returns the result of n4 joining the plan's cluster.
func admitted(t *testing.T, p Plan, address string) admittedNode {
	t.Helper()
	host := filepath.Join(p.Dir, "n1")
	f, err := config.Load(filepath.Join(host, configFile), "")
	if err != nil {
		t.Fatal(err)
	}
	shared, err := f.MarshalShared()
	if err != nil {
		t.Fatal(err)
	}
	ca, err := pki.LoadAuthority(filepath.Join(host, "ca.pem"), filepath.Join(host, "ca.key"))
	if err != nil {
		t.Fatal(err)
	}
	key, err := pki.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	cert, err := ca.Sign(&key.PublicKey, control.Certificate{Name: "n4"}, []string{"n4"}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	members := map[string]string{"n4": address}
	maps.Copy(members, f.Cluster.Members)
	return admittedNode{
		Dir: p.Dir, Address: address, Zone: "ber", Incarnation: NewIncarnation(), Key: key, Now: time.Now(),
		Response: &joinResponse{
			Cluster: "c1", Name: "n4", CA: string(ca.PEM()), Certificate: string(cert), Members: members,
			Template: &ConfigTemplate{
				Domain: "example.com", Heartbeat: "2s", LogKeep: "2GB", Shared: string(shared),
				Listeners: []ListenerTemplate{
					{Name: "mx", Address: f.Listeners[0].Address, TLS: "offer", Extensions: f.Listeners[0].Extensions},
					{Name: "sub", Address: ":587", TLS: "require", More: ListenerSettings(&value.Listener{
						Banner: "${hostname} \"here\"",
						Limits: value.ListenerLimits{MessageSize: 5_000_000}, TLS: &value.ListenerTLS{Mode: "require", MinVersion: "1.3"},
						Priority: "loopback", FutureRelease: &value.FutureRelease{From: "loopback", Max: value.Duration(30 * 24 * time.Hour)},
						Submission: &value.Submission{Domain: "apps.example", HideClient: true, HeadersRemove: []string{"X-*"}},
					})}, {Name: "local", Address: "/run/quorumta/smtp"},
				},
			},
		},
	}
}

func TestJoinedNodeInheritsClusterSettings(t *testing.T) {
	for address, want := range map[string][2]string{
		"127.0.0.1:7904": {"127.0.0.1:8004", "127.0.0.1:8104"},
		"10.0.0.4:7900":  {"127.0.0.1:8001", "10.0.0.4:7980"}, // a loopback listener stays on loopback
	} {
		p := plan(t)
		if err := Write(p); err != nil {
			t.Fatal(err)
		}
		j := admitted(t, p, address)
		path, err := j.write()
		if err != nil {
			t.Fatal(err)
		}
		f, err := config.Load(path, "")
		if err != nil {
			text, _ := os.ReadFile(path)
			t.Fatalf("Load() = %v, want nil for\n%s", err, text)
		}
		if net := f.Listeners[0].Extensions["DSN"]; net == "" || f.Nets[net] == nil {
			t.Errorf("%s: DSN is offered to %q, want a defined network", address, net)
		}
		if l := f.Listeners[1]; l.TLSMode() != "require" || l.TLS.MinVersion != "1.3" || l.Banner != `${hostname} "here"` || l.Limits.MessageSize != 5_000_000 {
			t.Errorf("listener 1 = %+v, want the member's TLS, banner and size settings", l)
		} else if s := l.Submission; s == nil || s.Domain != "apps.example" || !s.HideClient ||
			l.Priority != "loopback" || time.Duration(l.FutureRelease.Max) != 720*time.Hour {
			t.Errorf("submission, priority, release = %+v, %q, %+v; want the member's settings", s, l.Priority, l.FutureRelease)
		}
		if l := f.Listeners[2]; !l.IsUnixSocket() {
			t.Errorf("listener 2 = %+v, want a local listener", l)
		}
		if f.Node != "n4" || f.Hostname != "n4.example.com" || time.Duration(f.Cluster.Heartbeat) != 2*time.Second ||
			f.Cluster.LogKeep != 2e9 || f.Cluster.Zone != "ber" || len(f.Cluster.Members) != 4 {
			t.Errorf("configuration = %+v, want n4 with the cluster's settings and 4 members", f)
		}
		if f.Listeners[0].Address != want[0] || f.Admin.Listen != want[1] || f.Cluster.Listen != address || f.Routers[0].Name != "smarthost" {
			t.Errorf("at %s: listeners, admin = %+v, %s; want addresses %v", address, f.Listeners, f.Admin.Listen, want)
		}
		first, err := ReadFirstStart(filepath.Dir(path), "n4")
		if err != nil || !first.Joining || first.Cluster != "c1" || first.Incarnations["n4"] != j.Incarnation || first.Members["n2"] == "" {
			t.Errorf("ReadFirstStart() = %+v, %v; want n4 joining c1", first, err)
		}
		if again, err := j.write(); err != nil || again != filepath.Join(p.Dir, "n4-2", configFile) {
			t.Errorf("write() with an existing directory = %s, %v; want a path in n4-2", again, err)
		}
		for machine, hostname := range map[string]string{"mx4": "mx4.example.com", "mx4.corp.example": "mx4.corp.example"} {
			j.Hostname = machine
			if path, err = j.write(); err == nil {
				f, err = config.Load(path, "")
			}
			if err != nil || f.Hostname != hostname {
				t.Errorf("on the machine %s: hostname = %q, %v; want %q", machine, f.Hostname, err, hostname)
			}
		}
	}
}

// TestJoinedNodeInheritsAcknowledgeSetting checks that a node without a zone cannot start if mail must be
// stored in two zones.
func TestJoinedNodeInheritsAcknowledgeSetting(t *testing.T) {
	for zone, want := range map[string]string{"ber": "", "": `"acknowledge: zones" requires cluster.zone`} {
		p := plan(t)
		if err := Write(p); err != nil {
			t.Fatal(err)
		}
		j := admitted(t, p, "10.0.0.4:7900")
		j.Zone, j.Response.Template.Acknowledge = zone, "zones"
		path, err := j.write()
		if err != nil {
			t.Fatal(err)
		}
		f, err := config.Load(path, "")
		if want == "" && (err != nil || !f.Cluster.AcknowledgesAcrossZones()) || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("Load() in zone %q = %v, want error text %q", zone, err, want)
		}
	}
}

// TestWitnessJoinRequiresWitnessSupport covers a member that admits a witness as a full node. The others would
// rely on data that it does not have.
func TestWitnessJoinRequiresWitnessSupport(t *testing.T) {
	for _, known := range []bool{true, false} {
		p := plan(t)
		if err := Write(p); err != nil {
			t.Fatal(err)
		}
		j := admitted(t, p, "10.0.0.4:7900")
		j.Witness, j.Response.Witness = true, known
		path, err := j.write()
		if known != (err == nil) {
			t.Fatalf("with witness support %v, write() = %v; want success only with support", known, err)
		}
		if _, err := config.Load(path, ""); known && err != nil {
			t.Errorf("Load() of the witness's configuration = %v, want nil", err)
		}
	}
}

// TestJoinedConfigurationKeepsFileMode checks that the new file is no more accessible than the member's.
func TestJoinedConfigurationKeepsFileMode(t *testing.T) {
	for mode, want := range map[uint32]os.FileMode{0o600: 0o600, 0o640: 0o640, 0o644: 0o644, 0: 0o600, 0o777: 0o644} {
		p := plan(t)
		if err := Write(p); err != nil {
			t.Fatal(err)
		}
		j := admitted(t, p, "10.0.0.4:7900")
		j.Response.Template.Mode = mode
		path, err := j.write()
		if err != nil {
			t.Fatal(err)
		}
		file, err := os.Stat(path)
		dir, err2 := os.Stat(filepath.Dir(path))
		if err := errors.Join(err, err2); err != nil {
			t.Fatal(err)
		}
		if file.Mode().Perm() != want || dir.Mode().Perm() != 0o755 {
			t.Errorf("source mode %o gave file mode %o and directory mode %o, want %o and 755", mode, file.Mode().Perm(), dir.Mode().Perm(), want)
		}
	}
}

func TestOversizedConfigurationIsReportedMissing(t *testing.T) {
	p := plan(t)
	if err := Write(p); err != nil {
		t.Fatal(err)
	}
	j := admitted(t, p, "10.0.0.4:7900")
	j.Response.Template.Shared = ""
	path, err := j.write()
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(path)
	if err != nil || !strings.Contains(string(text), "from another node") {
		t.Errorf("configuration = %s, %v; want a hint to copy from another node", text, err)
	}
	if _, err := config.Load(path, ""); err == nil || !strings.Contains(err.Error(), `"postmaster" is missing`) {
		t.Errorf("Load() = %v, want an error that postmaster is missing", err)
	}
}

// On Debian, a port that is bound to the machine's own name is reachable only at 127.0.1.1.
func TestNamedHostListensOnAllAddresses(t *testing.T) {
	p := plan(t)
	p.Nodes[0].Host = "mx1.corp.example"
	if err := Write(p); err != nil {
		t.Fatal(err)
	}
	joinedConfig, err := admitted(t, p, "mx4.corp.example:7900").write()
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{filepath.Join(p.Dir, "n1", configFile), joinedConfig} {
		f, err := config.Load(path, "")
		if err != nil {
			t.Fatal(err)
		}
		advertised := f.Cluster.Members[f.Node]
		if !strings.HasPrefix(f.Cluster.Listen, ":") || !strings.HasPrefix(f.Admin.Listen, ":") || !strings.HasPrefix(advertised, "mx") {
			t.Errorf("%s listens on %s and %s as %s, want all addresses and its name", f.Node, f.Cluster.Listen, f.Admin.Listen, advertised)
		}
	}
}
