package node

import (
	"os"
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
)

// addressFault is a failure of the floating address, which must be notified.
type addressFault struct {
	name string
	// alert and severity describe the expected alert. Its notification must contain the cause and the command.
	alert, severity, cause, command string
	// verdict opens the verdict until the repair.
	verdict string
	// begin causes the failure, and returns the function that repairs it.
	begin func(f *floatingStage) (repair func())
}

const (
	setUpCommand   = "quorumta cluster floating-address " + stageAddress
	unheldAlert    = "QuorumtaFloatingAddressUnheld"
	standbyAlert   = "QuorumtaKeepalivedFails"
	lockoutVerdict = "No node holds the floating address"
)

var addressFaults = []addressFault{
	{"StoppedEverywhere", unheldAlert, "critical", "keepalived is stopped", setUpCommand, lockoutVerdict, func(f *floatingStage) func() {
		f.stopKeepalived("n1", "n2", "n3")
		return func() { f.setUp("n1", "n2", "n3") }
	}},
	{"StoppedOnStandby", standbyAlert, "warning", "n3 cannot take", setUpCommand, api.VerdictFlowing, func(f *floatingStage) func() {
		f.stopKeepalived("n3")
		return func() { f.setUp("n3") }
	}},
	{"RenamedInterface", standbyAlert, "warning", "interface eth0 is missing", setUpCommand, api.VerdictFlowing, func(f *floatingStage) func() {
		f.change("n1", func(x *vrrpMachine) { x.device = "ens3" })
		return func() { f.setUp("n1") }
	}},
	{"OtherMetricsPort", standbyAlert, "warning", "admin.metrics is 127.0.0.1:9200", setUpCommand, api.VerdictFlowing, func(f *floatingStage) func() {
		f.stops["n3"]()
		f.change("n3", func(x *vrrpMachine) { x.metrics = "127.0.0.1:9200" })
		f.start("n3")
		return func() { f.setUp("n3") }
	}},
	{"BlockedVRRP", "QuorumtaFloatingAddressContested", "warning", "n1 and n3", "protocol 112", "Connections can break", func(f *floatingStage) func() {
		f.change("n3", func(x *vrrpMachine) { x.isolated = true })
		return func() { f.change("n3", func(x *vrrpMachine) { x.isolated = false }) }
	}},
	{"OnlyHolderDies", unheldAlert, "critical", "On n2, keepalived is not set up", setUpCommand, lockoutVerdict, func(f *floatingStage) func() {
		f.undo("n2", "n3")
		time.Sleep(6 * time.Second)
		f.kill("n1")
		return func() { f.setUp("n2") }
	}},
}

// undo removes the setup from the machines.
func (f *floatingStage) undo(names ...string) {
	for _, name := range names {
		f.stopKeepalived(name)
		f.must(os.Remove(f.path(name)))
	}
}

// Each fault is announced once within a minute, also outlasts the restart of a node, and ends with its repair.
func TestAddressFaultsAreNotified(t *testing.T) {
	for _, fault := range addressFaults {
		t.Run(fault.name, func(t *testing.T) { onFloatingStage(t, fault.run) })
	}
}

func (fault addressFault) run(f *floatingStage) {
	repair := fault.begin(f)
	f.await("the start", time.Now(), time.Minute, func() bool { return len(f.received(fault.alert, "", "firing")) > 0 })
	if verdict := f.status().Verdict(); !strings.HasPrefix(verdict, fault.verdict) {
		f.t.Errorf("the verdict is %q, want %q", verdict, fault.verdict)
	}
	f.start("n3")
	time.Sleep(time.Minute)
	f.locked(func() {
		firing := f.received(fault.alert, "", "firing")
		if len(firing) != 1 || firing[0].Severity != fault.severity || len(f.addressAlerts("resolved")) > 0 {
			f.t.Errorf("got %+v, want one open %s alert %s", f.alerts, fault.severity, fault.alert)
		}
		if text := strings.Join(f.texts, ""); !strings.Contains(text, fault.cause) || !strings.Contains(text, fault.command) {
			f.t.Errorf("the notifications lack %q or %q", fault.cause, fault.command)
		}
	})
	repair()
	f.await("the end", time.Now(), 90*time.Second, func() bool { return len(f.addressAlerts("resolved")) == len(f.addressAlerts("firing")) })
}

// Without a quorum no node holds the address, which the alerts about the quorum must say.
func TestLockoutWithoutQuorumIsNotified(t *testing.T) {
	for name, heldElsewhere := range map[string]bool{"Unheld": false, "HeldByAnUnreachableNode": true} {
		t.Run(name, func(t *testing.T) {
			onFloatingStage(t, func(f *floatingStage) {
				if heldElsewhere {
					port, err := f.network.Host("outside").Listen(stageAddress + ":25")
					f.must(err)
					t.Cleanup(func() { _ = port.Close() })
				}
				f.kill("n1", "n3")
				time.Sleep(3 * time.Minute)
				f.locked(func() {
					if len(f.texts) != 1 {
						t.Fatalf("got the notifications %q, want one", f.texts)
					}
					saysLockout := strings.Contains(f.texts[0], "devices cannot connect to the floating address "+stageAddress)
					saysDelay := strings.Contains(f.texts[0], "mail is delayed") || strings.Contains(f.texts[0], "4xx")
					if saysLockout == heldElsewhere || saysDelay != heldElsewhere {
						t.Errorf("the notification is wrong: %s", f.texts[0])
					}
				})
			})
		})
	}
}

func TestRoutineAddressEventsAreNotNotified(t *testing.T) {
	for name, event := range map[string]func(*floatingStage){
		"Reboots": func(f *floatingStage) {
			for _, name := range officeTraffic.Nodes {
				f.stops[name]()
				f.stopKeepalived(name)
				time.Sleep(45 * time.Second)
				f.setUp(name)
				f.start(name)
				time.Sleep(10 * time.Second)
			}
		},
		"LostQuorum": func(f *floatingStage) {
			f.kill("n1", "n3")
			time.Sleep(2 * time.Minute)
			f.start("n1")
			f.start("n3")
		},
		"UndoWithoutOneNode": func(f *floatingStage) {
			f.kill("n3")
			f.undo("n1")
			time.Sleep(time.Minute)
			f.undo("n2")
		},
		"UnreachableHolder": func(f *floatingStage) {
			port, err := f.network.Host("outside").Listen(stageAddress + ":25")
			f.must(err)
			f.t.Cleanup(func() { _ = port.Close() })
			f.undo("n2", "n3")
			// A node that learns of the undo and of n1's absence in one round gives the address up, as in UndoWithoutOneNode.
			f.expectAddress("holder: n1; could take it: none")
			f.kill("n1")
			time.Sleep(time.Minute)
			f.expectAddress("holder: unknown; could take it: none; not known for n1")
		},
		"OtherSubnetAndOwnFile": func(f *floatingStage) {
			f.undo("n2", "n3")
			f.change("n3", func(x *vrrpMachine) { x.subnet = "10.7.0.3/24" })
			f.expectAddress("holder: n1; could take it: none")
			status := f.status()
			if p := status.Problems; len(p) != 1 || !p[0].Notice || p[0].Node != "n2" || !strings.Contains(p[0].Action, setUpCommand) {
				f.t.Errorf("got %+v, want a notice about n2", p)
			}
			if loss := status.AddressLoss("n1", time.Minute); !strings.Contains(loss, "(n2: keepalived is not set up") {
				f.t.Errorf("stopping n1 is said to cause %q", loss)
			}
			f.must(os.WriteFile(f.path("n2"), []byte("vrrp_instance mail { virtual_ipaddress { "+stageAddress+" } }\n"), 0o644))
			f.expectAddress("holder: n1; could take it: none; not known for n2")
		},
	} {
		t.Run(name, func(t *testing.T) {
			onFloatingStage(t, func(f *floatingStage) {
				event(f)
				time.Sleep(70 * time.Second)
				f.await("silence", time.Now(), 0, func() bool { return len(f.addressAlerts("firing"))+len(f.addressAlerts("resolved")) == 0 })
				if verdict := f.status().Verdict(); verdict != api.VerdictFlowing {
					t.Errorf("the verdict is %q", verdict)
				}
			})
		})
	}
}
