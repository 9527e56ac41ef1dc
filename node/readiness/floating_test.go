package readiness

import (
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/admin/api"
	"quorumta/internal/keepalived"
)

const (
	currentTemplate = "../../deploy/keepalived/keepalived.conf"
	earlierTemplate = "../../internal/keepalived/testdata/51cc24f3.conf"
)

// install writes a keepalived.conf for 10.0.0.10, and returns its path.
func install(t *testing.T, template string) string {
	t.Helper()
	text, err := os.ReadFile(template)
	if err != nil {
		t.Fatal(err)
	}
	settings := keepalived.Settings{Address: netip.MustParseAddr("10.0.0.10"), Interface: "eth0", RouterID: 21, Metrics: "127.0.0.1:9125"}
	path := filepath.Join(t.TempDir(), "keepalived.conf")
	if err := os.WriteFile(path, []byte(settings.Render(string(text))), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestStates(t *testing.T) {
	usual := FloatingNode{MetricsAddress: ":9125", Listeners: []string{":25"}}
	for name, c := range map[string]struct {
		template, check string
		node            FloatingNode
		want            api.AddressState
	}{
		"checked":                 {currentTemplate, keepalived.CheckMarker, usual, api.AddressReady},
		"only by a load balancer": {currentTemplate, "", usual, api.AddressFaulty},
		"earlier file":            {earlierTemplate, "", usual, api.AddressReady},
		"no listener":             {currentTemplate, "", FloatingNode{MetricsAddress: ":9125"}, api.AddressExcluded},
		"second node": {
			currentTemplate, "", FloatingNode{ConfigPath: "/srv/n4.yaml", MetricsAddress: ":8204", Listeners: []string{":2525"}}, api.AddressExcluded,
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := NewFloatingMonitor(FloatingOptions{
				Path: install(t, c.template), Node: func() FloatingNode { return c.node },
				AcceptsMail: func() bool { return true }, Stopping: func() bool { return false },
				Addresses: func() ([]keepalived.LocalAddress, error) {
					return []keepalived.LocalAddress{
						{Prefix: netip.MustParsePrefix("10.0.0.1/24"), Interface: "eth0", Flags: net.FlagUp | net.FlagRunning},
					}, nil
				},
			})
			m.SetKnownAddresses([]api.NodeAddress{{Address: "10.0.0.10"}})
			time.Sleep(time.Minute)
			m.RecordCheck(c.check)
			if got := m.Status(); len(got) != 1 || got[0].State != c.want {
				t.Errorf("%s: got %+v, want %s", name, got, c.want)
			}
		})
	}
}

// While the address is being changed, a node cannot know which one is new, and must not advise the old one.
func TestNodeWithAnotherAddressGetsNoSetupCommand(t *testing.T) {
	m := NewFloatingMonitor(FloatingOptions{
		Path: install(t, currentTemplate), Node: func() FloatingNode { return FloatingNode{MetricsAddress: ":9125", Listeners: []string{":25"}} },
		AcceptsMail: func() bool { return true }, Stopping: func() bool { return false },
		Addresses: func() ([]keepalived.LocalAddress, error) {
			return []keepalived.LocalAddress{
				{Prefix: netip.MustParsePrefix("10.0.0.1/24"), Interface: "eth0", Flags: net.FlagUp | net.FlagRunning | net.FlagBroadcast | net.FlagMulticast},
			}, nil
		},
	})
	m.SetKnownAddresses([]api.NodeAddress{{Address: "10.0.0.9"}})
	got := m.Status()
	if len(got) != 2 || got[1].State != api.AddressNoFile {
		t.Fatalf("got %+v, want the installed address and one that is not set up", got)
	}
	if a := got[1]; !strings.Contains(a.Obstacle, "10.0.0.10") || strings.Contains(a.Repair, "floating-address 10.0.0.9") {
		t.Errorf("the obstacle is %q, and the advice %q", a.Obstacle, a.Repair)
	}
}

func TestMetricsWarning(t *testing.T) {
	path := install(t, currentTemplate)
	for metrics, warns := range map[string]bool{":9125": false, "127.0.0.1:9125": false, "10.0.0.1:9125": true, ":9200": true, "": true} {
		got := KeepalivedWarning(path, FloatingNode{MetricsAddress: metrics, Listeners: []string{":25"}})
		if strings.Contains(got, `set it to ":9125"`) != warns {
			t.Errorf("admin.metrics %q: got %q", metrics, got)
		}
	}
}
