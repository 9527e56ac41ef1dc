package floatingcmd

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/keepalived"
)

func TestChooseInterface(t *testing.T) {
	const usable = net.FlagUp | net.FlagMulticast
	local := []keepalived.LocalAddress{
		{Prefix: netip.MustParsePrefix("127.0.0.1/8"), Interface: "lo", Flags: net.FlagUp},
		{Prefix: netip.MustParsePrefix("10.0.5.1/24"), Interface: "eth1", Flags: usable},
		{Prefix: netip.MustParsePrefix("10.0.0.1/16"), Interface: "eth0", Flags: usable},
		{Prefix: netip.MustParsePrefix("10.0.0.10/32"), Interface: "eth0", Flags: usable},
		{Prefix: netip.MustParsePrefix("10.9.0.1/24"), Interface: "wg0", Flags: net.FlagUp},
		{Prefix: netip.MustParsePrefix("fe80::1/64"), Interface: "eth0", Flags: usable},
	}
	for _, c := range []struct {
		address string
		mayHold bool
		want    string
	}{
		{"10.0.0.11", false, "eth0"},
		{"10.0.1.0", false, "eth0"},
		{"10.0.5.10", false, "eth1"},
		{"10.0.0.10", true, "eth0"},
		{"10.0.0.10", false, "fixed address"},
		{"10.0.5.1", true, "fixed address"},
		{"10.0.5.0", false, "network or broadcast"},
		{"10.0.5.255", false, "network or broadcast"},
		{"10.9.0.10", false, "subnets [10.0.5.0/24 10.0.0.0/16]"},
	} {
		got := fmt.Sprint(chooseInterface(local, netip.MustParseAddr(c.address), c.mayHold))
		if !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestRouterIDsAreValidDistinctAndStable(t *testing.T) {
	seen := map[int]bool{}
	for host := range byte(255) {
		id := keepalived.DefaultRouterID(netip.AddrFrom4([4]byte{192, 168, 7, host}))
		if id < 1 || id > 255 || seen[id] {
			t.Errorf("host %d has the invalid or repeated ID %d", host, id)
		}
		seen[id] = true
	}
	if id := keepalived.DefaultRouterID(netip.MustParseAddr("10.0.0.10")); id != 21 {
		t.Errorf("10.0.0.10 has the ID %d, but installed nodes use 21", id)
	}
}

func TestOnlyAnUneditedFileIsOurs(t *testing.T) {
	shipped, err := os.ReadFile("../../../deploy/keepalived/keepalived.conf")
	if err != nil {
		t.Fatal(err)
	}
	settings := keepalived.Settings{Address: netip.MustParseAddr("192.0.2.7"), Interface: "ens3", RouterID: 77, Metrics: "[::1]:9000"}
	written := settings.Render(string(shipped))
	path := filepath.Join(t.TempDir(), "keepalived.conf")
	for text, want := range map[string]string{
		written: "<nil>",
		settings.Render("# an older version\n$ADDRESS=\n$ROUTER_ID=\n"): "<nil>",
		written + "vrrp_instance web {}\n":                              "has been edited",
		"# note\n" + written:                                            "has been edited",
		string(shipped):                                                 "with --router-id 25",
		strings.Replace(written, "ens3", "ens4", 1):                     "has been edited",
	} {
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		if _, err := readInstalledConfig(path); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s for:\n%s", err, want, text)
		}
	}
}

func TestSettingsOfTheNode(t *testing.T) {
	for _, c := range []struct{ metrics, listener, want string }{
		{":9000", ":25", "127.0.0.1:9000 25 <nil>"},
		{"[::]:9125", "0.0.0.0:2525", "127.0.0.1:9125 2525 <nil>"},
		{"10.0.0.1:9125", "systemd:smtp", "10.0.0.1:9125 25 <nil>"},
		{"", ":25", "admin.metrics"},
		{"two\nlines:9125", ":25", "admin.metrics"},
		{":9125", "10.0.0.1:25", "no listener"},
	} {
		var f config.File
		f.Admin.Metrics = c.metrics
		f.Listeners = []value.Listener{{Address: "/run/quorumta/sendmail"}, {Address: c.listener}}
		s := Setup{port: "25"}
		err := s.useConfig(&f)
		if got := fmt.Sprintln(s.Metrics, s.port, err); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
