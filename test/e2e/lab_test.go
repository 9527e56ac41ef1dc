package e2e

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorumta/internal/testenv"
)

var (
	labPackages = flag.String("packages", "", "run the TestSystemd tests with the Debian packages in this `directory`")
	labOlder    = flag.String("older-packages", "", "`directory` with the packages from which TestSystemdUpgrade starts")
	labPrevious = flag.String("previous-packages", "", "`directory` with the packages to which TestSystemdDowngrade returns")
	labImage    = flag.String("image", "/var/tmp/quorumta-lab-image", "`directory` that caches the Debian installation of the machines")
	labByHand   = flag.Bool("by-hand", false, "make TestSystemdByHand provide three machines until it is interrupted")
)

// labMachines are the machines of the installation page.
var labMachines = []string{"mx1", "mx2", "mx3"}

// lab is a world whose machines boot Debian with systemd.
type lab struct{ *world }

// newLab starts a lab without machines, which runs until the test ends.
func newLab(t *testing.T) lab {
	t.Helper()
	if *labPackages == "" {
		t.Skip("boots machines; run make systemd")
	}
	testenv.RequireRoot(t, "to boot machines")
	testenv.RequireProgram(t, "debootstrap", "debootstrap")
	testenv.RequireProgram(t, "systemd-container", "systemd-nspawn")
	if out, err := exec.Command("flock", *labImage+".lock", "testdata/lab/image", *labImage).CombinedOutput(); err != nil {
		t.Fatalf("cannot build the image: %v\n%s", err, out)
	}
	var cgroups []byte
	t.Cleanup(func() { // after the world has ended
		for cgroup := range strings.FieldsSeq(string(cgroups)) {
			if out, err := exec.Command("find", cgroup, "-depth", "-type", "d", "-delete").CombinedOutput(); err != nil {
				t.Errorf("cannot delete the machines' cgroups: %v: %s", err, out)
			}
		}
	})
	l := lab{startWorld(t, "testdata/lab", *labImage, *labPackages, *labOlder, *labPrevious)}
	l.timeout = 10 * time.Minute
	cgroups, err := os.ReadFile(filepath.Join(l.dir, "cgroups"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.printJournals)
	l.startACME()
	return l
}

// printJournals prints the end of each node's log if the test has failed.
func (l lab) printJournals() {
	if !l.t.Failed() {
		return
	}
	for _, name := range labMachines {
		out, _ := l.execute("on", name, "journalctl", "-u", "quorumta", "-n", "30", "-o", "cat") // it may be down
		l.t.Logf("journal of %s:\n%s", name, out)
	}
}

// control applies an action of testdata/lab/machine to each of the machines.
func (l lab) control(action string, machines ...string) {
	l.t.Helper()
	for _, name := range machines {
		l.t.Log("machine", action, name)
		if out, err := l.execute("machine", action, name); err != nil {
			l.t.Fatal(out, err)
		}
	}
}

// provision replaces the machines by empty ones with the "new" or the "old" packages.
func (l lab) provision(packages string, machines ...string) {
	l.t.Helper()
	l.control("new", machines...)
	for _, name := range machines {
		l.runOn(name, "dpkg -i /packages/"+packages+"/*.deb >/dev/null")
	}
}

// expectFailure runs a command that must fail.
func (l lab) expectFailure(machine, command string) {
	l.t.Helper()
	l.runOn(machine, "if "+command+" 2>&1; then echo 'the command has succeeded'; exit 1; fi")
}

// TestSystemdByHand provides three machines that have the packages and no node. It prints the mail that leaves them.
func TestSystemdByHand(t *testing.T) {
	if !*labByHand {
		t.Skip("waits to be interrupted; run make lab")
	}
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	l := newLab(t)
	l.provision("new", labMachines...)
	scripts, err := filepath.Abs("testdata/lab")
	if err != nil {
		t.Fatal(err)
	}
	fmt.Printf(`The machines mx1 to mx3 (10.0.0.1 to 10.0.0.3) run until you interrupt process %d. In another shell:
  lab() { nsenter -t %d -m -n -p env PATH=%s:"$PATH" "$@"; }
  lab on mx1 bash
  lab machine reboot mx2    # or crash, boot, new
The packages are in /packages/new, those of the previous release in /packages/previous, and all machines share /backup.
smtp.isp.example:587 accepts relay@corp.example with the password sesame, and news@shop.example with open.
mail.corp.example and else.example need no login, nor does smtp.isp.example:25.
%s is a webhook, and apt can install keepalived.
`, os.Getpid(), l.pid, scripts, worldWebhook)
	for ctx.Err() == nil {
		time.Sleep(time.Second)
		for _, m := range slices.Concat(l.mail.TakeMessages(), l.provider.TakeMessages()) {
			fmt.Printf("--- from %v to %v, login %s\n%s\n", m.From, m.To, cmp.Or(m.Login, "none"), m.Content)
		}
	}
}
