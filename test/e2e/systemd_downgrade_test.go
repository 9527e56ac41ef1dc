package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// newREADMELab returns the README's three nodes with the "new" or the "previous" packages, and the given smarthost.
func newREADMELab(t *testing.T, packages, smarthost string) lab {
	t.Helper()
	l := newLab(t)
	readme := readREADMECommands(t)
	l.control("new", labMachines...)
	for _, name := range labMachines {
		l.runOn(name, "cd /packages/"+packages+"; "+readme.install+" >/dev/null")
	}
	l.runOn("mx1", strings.Replace(readme.create, "smtp.isp.example:25", smarthost, 1))
	l.runOn("mx2", l.joinCommand(readme))
	l.runOn("mx3", l.joinCommand(readme))
	return l
}

// startInstallation starts to install the packages in a directory on mx1. The file "installed" receives the output and,
// at the end, the exit status.
func (l lab) startInstallation(directory string) {
	l.t.Helper()
	l.runOn("mx1", "setsid -f sh -c 'dpkg -i "+directory+"/*.deb; echo exit status $?' >installed 2>&1 </dev/null")
}

// TestSystemdDowngrade returns to the previous release as the manual says, after two failed attempts.
func TestSystemdDowngrade(t *testing.T) {
	// A cluster that this version creates has a format that the previous release may not support.
	l := newREADMELab(t, "previous", "smtp.isp.example:25")
	for _, name := range labMachines {
		l.runOn(name, "cd /packages/new; "+codeBlocks(t, "upgrading.md", "Upgrading")[0])
	}
	const (
		newKey    = "later_key" // stands for a key that the previous release does not know
		addKey    = "echo '" + newKey + ": true' >>/etc/quorumta/quorumta.yaml"
		removeKey = "sed -i '/^" + newKey + ":/d' /etc/quorumta/quorumta.yaml"
	)
	l.runOn("mx2", "quorumta site suspend held.example; echo 'Subject: queued' | sendmail bob@held.example")

	// The package says why the node exits, and waits until it has caught up.
	const override = "/etc/systemd/system/quorumta.service.d"
	l.runOn("mx1", "mkdir "+override+`; printf '[Service]\nExecStart=\nExecStart=/usr/bin/quorumta serve --config /missing.yaml\n' >`+override+"/broken.conf")
	l.startInstallation("/packages/new")
	l.awaitOutput("cat installed", `(?s)the node has exited.*/missing\.yaml.*Do not upgrade another node\.\n$`)
	l.runOn("mx1", "rm -r "+override+"; systemctl daemon-reload")
	l.awaitOutput("cat installed", `(?s)has caught up.*exit status 0`)

	// The package that is being replaced names the key.
	l.runOn("mx1", addKey)
	l.startInstallation("/packages/previous")
	l.awaitOutput("cat installed", `(?s)rejects the configuration.*`+newKey)
	l.awaitOutput("pkill -xf 'quorumta cluster wait --local' || true; cat installed", "exit status 0")
	l.runOn("mx1", removeKey+"; apt-get -qq install --allow-downgrades /packages/new/*.deb; quorumta cluster wait")

	steps := codeBlocks(t, "upgrading.md", "Downgrade")
	const prepare = "mkdir -p older; cp /packages/previous/*.deb older/; "
	l.runOn("mx3", prepare+addKey)
	if out, err := l.execute("on", "mx3", "bash", "-ec", "exec 2>&1; "+steps[0]); err == nil || !strings.Contains(out, newKey) {
		t.Fatalf("the older version's check printed %q, want an error about %s", out, newKey)
	}
	l.runOn("mx3", removeKey+"; quorumta apply")
	for _, name := range labMachines {
		l.runOn(name, prepare+steps[0])
	}
	for _, name := range labMachines {
		l.runOn(name, steps[1]+"cmp /usr/bin/quorumta /opt/quorumta-older/usr/bin/quorumta")
		l.sendAsDevice("downgrade of "+name, labMachines)
	}
	l.runOn("mx1", "quorumta site resume held.example")
	l.awaitMessage("queued")
}

// TestSystemdBackToPostfix hands deferred and held mail to a Postfix on a former node, as the manual says.
func TestSystemdBackToPostfix(t *testing.T) {
	l := newREADMELab(t, "new", "mx.slow.example:25")
	var subjects []string
	for i := range 9 {
		subject := fmt.Sprint("deferred ", i)
		l.runOn(labMachines[i%len(labMachines)],
			"swaks -S --server "+floatingAddress+" --from scanner@corp.example --to bob@else.example --header 'Subject: "+subject+"'")
		subjects = append(subjects, subject)
	}
	l.awaitOutput("quorumta queue count", `(?s)total 9\n.*deferred [1-9]`)
	l.runOn("mx1", "quorumta queue hold --search 'subject:\"deferred 0\"'")

	// A removal that would strand mail warns.
	l.expectPrinted("mx2", "apt-get -qq remove quorumta", "the queue still contains mail (total 9)")
	l.runOn("mx2", "apt-get -qq install /packages/new/*.deb; quorumta cluster wait")

	steps := codeBlocks(t, "from-postfix.md", "Going back to Postfix")
	l.runOn("mx3", steps[0]+"postconf 'relayhost = [smtp.isp.example]'; systemctl restart postfix")
	l.runOn("mx1", steps[1])
	l.awaitOutput("quorumta queue count", "total 1\n")
	l.runOn("mx1", "quorumta queue release --all; "+steps[1])
	l.awaitOutput(steps[2], "total 0\n")
	for _, name := range []string{"mx1", "mx2"} {
		l.runOn(name, codeBlocks(t, "high-availability.md", "A floating address")[1]+"apt-get -qq purge quorumta quorumta-client")
	}
	for _, subject := range subjects {
		m := l.awaitMessage(subject)
		if !strings.Contains(m.Content, "(Postfix)") || len(l.arrived(subject)) != 1 {
			t.Errorf("%q arrived %d times, want once through Postfix:\n%s", subject, len(l.arrived(subject)), m.Content)
		}
	}
}
