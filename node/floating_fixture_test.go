package node

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/internal/keepalived"
	"quorumta/test/sim"
)

const stageAddress = "10.0.0.10"

// vrrpMachine is the state of a machine that matters for the floating address.
type vrrpMachine struct {
	// device is the name of its interface, subnet that interface's address, and metrics the node's admin.metrics.
	device, subnet, metrics string
	// running is set while its keepalived is, and isolated while a firewall blocks its VRRP.
	running, isolated bool
	holds             bool
}

// floatingStage is a stage whose machines run a model of keepalived. The stage's mutex guards the machines.
type floatingStage struct {
	*stage
	machines map[string]*vrrpMachine
}

// onFloatingStage runs test with a cluster that was set up as in the README.
func onFloatingStage(t *testing.T, test func(*floatingStage)) {
	inVirtualTime(t, func(t *testing.T, stalls *sim.StallResolver) {
		f := &floatingStage{stage: newEmptyStage(t), machines: map[string]*vrrpMachine{}}
		for name, ip := range stageHosts {
			f.machines[name] = &vrrpMachine{device: "eth0", subnet: ip + "/24", metrics: "127.0.0.1:9125"}
		}
		f.equip = f.equipMachine
		f.open(stalls)
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		running.Go(f.runKeepalived)
		for _, name := range officeTraffic.Nodes {
			time.Sleep(8 * time.Second)
			f.setUp(name)
		}
		f.expectAddress("holder: n1; could take it: n2 and n3")
		test(f)
	})
}

// equipMachine implements stage.equip.
func (f *floatingStage) equipMachine(name string, m *machine, file *config.File) {
	f.locked(func() { file.Admin.Metrics = f.machines[name].metrics })
	for i, l := range file.Listeners {
		if l.Address == stageHosts[name]+":25" {
			file.Listeners[i].Address = ":25"
		}
	}
	m.keepalivedFile = f.path(name)
	m.addresses = func() (all []keepalived.LocalAddress, _ error) {
		f.change(name, func(x *vrrpMachine) {
			own := keepalived.LocalAddress{
				Prefix: netip.MustParsePrefix(x.subnet), Interface: x.device, Flags: net.FlagUp | net.FlagRunning | net.FlagMulticast,
			}
			all = append(all, own)
			if x.holds {
				own.Prefix = netip.MustParsePrefix(stageAddress + "/32")
				all = append(all, own)
			}
		})
		return all, nil
	}
}

// path returns the path of a machine's keepalived.conf.
func (f *floatingStage) path(name string) string { return filepath.Join(f.dir, name+".conf") }

// change calls edit with the mutex held.
func (f *floatingStage) change(name string, edit func(*vrrpMachine)) {
	f.locked(func() { edit(f.machines[name]) })
}

// setUp does what "cluster floating-address" does.
func (f *floatingStage) setUp(names ...string) {
	template, err := os.ReadFile("../deploy/keepalived/keepalived.conf")
	f.must(err)
	for _, name := range names {
		f.change(name, func(x *vrrpMachine) {
			settings := keepalived.Settings{Address: netip.MustParseAddr(stageAddress), Interface: x.device, RouterID: 21, Metrics: x.metrics}
			err = os.WriteFile(f.path(name), []byte(settings.Render(string(template))), 0o644)
			x.running = true
		})
		f.must(err)
	}
}

// stopKeepalived stops keepalived on the machines.
func (f *floatingStage) stopKeepalived(names ...string) {
	for _, name := range names {
		f.change(name, func(x *vrrpMachine) { x.running = false })
	}
}

// runKeepalived checks the nodes every second until the test ends. The address moves three seconds after its holder
// has failed.
func (f *floatingStage) runKeepalived() {
	vacant := 0
	for f.t.Context().Err() == nil {
		time.Sleep(time.Second)
		passed := slices.DeleteFunc(slices.Clone(officeTraffic.Nodes), func(name string) bool { return !f.check(name) })
		f.locked(func() {
			vacant++
			for _, name := range officeTraffic.Nodes {
				x := f.machines[name]
				x.holds = slices.Contains(passed, name) && (x.isolated || (vacant > 0 && (x.holds || vacant > 3)))
				if x.holds && !x.isolated {
					vacant = 0
				}
			}
		})
	}
}

// check runs a machine's health check, and a load balancer's, and reports whether its keepalived may hold the address.
func (f *floatingStage) check(name string) bool {
	var x vrrpMachine
	f.change(name, func(current *vrrpMachine) { x = *current })
	file, _ := keepalived.Read(f.path(name)) // without it, no check succeeds
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		return f.network.Host("keepalived").Dial(ctx, address)
	}}
	get := func(query string) bool {
		_, port, _ := net.SplitHostPort(x.metrics)
		client := http.Client{Transport: transport, Timeout: time.Second}
		response, err := client.Get("http://" + stageHosts[name] + ":" + port + "/readyz?" + query)
		return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
	}
	get("fallback")
	return x.running && file.Metrics == x.metrics && get("fallback=keepalived") && file.Interface == x.device
}

// status returns the status as n2 reports it.
func (f *floatingStage) status() *api.Status {
	status, err := f.operator().Call(f.t.Context(), api.ProcClusterStatus, struct{}{})
	f.must(err)
	return status
}

// expectAddress checks the status once the address has had time to move.
func (f *floatingStage) expectAddress(want string) {
	f.t.Helper()
	time.Sleep(12 * time.Second)
	if got := f.status().FloatingAddresses; len(got) != 1 || got[0].Describe() != want {
		f.t.Fatalf("the status has %+v, want %q", got, want)
	}
}

// addressAlerts returns the notified alerts about the address that have the status. It needs the mutex.
func (f *floatingStage) addressAlerts(status string) []stagedAlert {
	return slices.Concat(f.received("QuorumtaFloating", "", status), f.received("QuorumtaKeepalived", "", status))
}
