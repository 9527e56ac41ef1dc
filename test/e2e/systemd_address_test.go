package e2e

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// notificationTime is how long the notification about a floating address may take.
const notificationTime = time.Minute

// aboutAddress matches the summary of any alert about the floating address.
var aboutAddress = regexp.MustCompile(`(?i)floating|keepalived`)

// addressAlerts returns the announced alerts about the floating address.
func (l lab) addressAlerts() []webhookAlert {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.announced), func(a webhookAlert) bool { return !aboutAddress.MatchString(a.Summary) })
}

// expectNoAddressAlert checks that nothing so far has caused a notification about the floating address.
func (l lab) expectNoAddressAlert() {
	l.t.Helper()
	time.Sleep(notificationTime)
	if got := l.addressAlerts(); len(got) > 0 {
		l.t.Fatalf("the webhook has received %+v", got)
	}
}

// awaitAddressAlerts waits until the webhook has received count alerts with the name and status.
func (l lab) awaitAddressAlerts(count int, name, status string, limit time.Duration) {
	l.t.Helper()
	for began := time.Now(); time.Since(began) < limit; time.Sleep(time.Second) {
		matching := slices.DeleteFunc(l.addressAlerts(), func(a webhookAlert) bool { return a.Name != name || a.Status != status })
		if len(matching) == count {
			l.t.Logf("%s is %s after %.0f s", name, status, time.Since(began).Seconds())
			return
		}
	}
	l.t.Fatalf("the webhook has received %+v, want %d %s %s within %v", l.addressAlerts(), count, status, name, limit)
}

// TestSystemdAddressAlerts reboots and upgrades the README's cluster, which must not notify, and then stops keepalived.
func TestSystemdAddressAlerts(t *testing.T) {
	const standby, unheld = "QuorumtaKeepalivedFails", "QuorumtaFloatingAddressUnheld"
	l := newLab(t)
	readme := readREADMECommands(t)
	l.control("new", labMachines...)
	for _, name := range labMachines {
		l.runOn(name, "cd /packages/new; "+readme.install+" >/dev/null")
	}
	l.runOn("mx1", strings.Replace(readme.create, "--alert-webhook slack", "--alert-webhook json", 1))
	l.runOn("mx2", l.joinCommand(readme))
	l.runOn("mx3", l.joinCommand(readme))
	for _, name := range labMachines {
		l.runOn(name, "quorumta cluster wait --local --spare")
		l.control("reboot", name)
		l.runOn(name, "quorumta cluster wait")
	}
	for _, name := range labMachines {
		l.runOn(name, "quorumta cluster wait --local --spare; dpkg -i /packages/new/*.deb >/dev/null; quorumta cluster wait --local")
	}
	l.expectNoAddressAlert()

	holder := l.sendAsDevice("upgrade", labMachines)
	for _, name := range labMachines {
		if name != holder {
			l.runOn(name, "systemctl stop keepalived")
		}
	}
	l.awaitAddressAlerts(2, standby, "firing", notificationTime)
	l.expectPrinted(holder, "! quorumta cluster wait --local --spare --wait 3s", "no other node could take the floating address")
	l.runOn(holder, "systemctl stop keepalived")
	l.awaitAddressAlerts(1, unheld, "firing", notificationTime)
	l.expectPrinted(holder, "! quorumta cluster status --nagios", "CRITICAL - No node holds")

	for _, name := range labMachines {
		l.runOn(name, "quorumta cluster floating-address "+floatingAddress)
	}
	l.awaitAddressAlerts(1, unheld, "resolved", 2*notificationTime)
	l.awaitAddressAlerts(3, standby, "resolved", 2*notificationTime)
	l.sendAsDevice("repair", labMachines)
}
