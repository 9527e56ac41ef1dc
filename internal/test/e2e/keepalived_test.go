package e2e

import (
	"fmt"
	"net/smtp"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorumta/bench/netns"
	"quorumta/internal/test/testenv"
)

const floatingAddress = "10.0.0.10"

// newKeepalivedWorld starts three nodes as the manual says. share is a copy of deploy, which stands in for
// /usr/share/quorumta.
func newKeepalivedWorld(t *testing.T) (w *world, share string) {
	requireNamespaces(t)
	for _, program := range []string{"keepalived", "curl", "swaks"} {
		testenv.Program(t, program, program)
	}
	w = newWorld(t)
	share = filepath.Join(w.dir, "share")
	if err := os.CopyFS(share, os.DirFS("../../../deploy")); err != nil {
		t.Fatal(err)
	}
	// The machines share /usr with the host, so the health check is installed elsewhere.
	w.runOn("mx1", "cd "+share+"/keepalived; install quorumta-check /run/world/bin; sed -i s,/usr/libexec/keepalived,/run/world/bin, keepalived.conf")
	install := codeBlocks(t, "installation.md", "Generate all nodes at once")
	w.runOn("mx1", "echo http://10.0.0.254:8065/hook | "+install[0])
	for _, name := range []string{"mx1", "mx2", "mx3"} {
		w.runOn("mx1", strings.ReplaceAll(install[1], "mx1", name))
	}
	w.awaitNodes()
	return w, share
}

// awaitHolder waits until a machine that matches the pattern greets the clients of the floating address.
func (w *world) awaitHolder(pattern string) (name string) {
	w.t.Helper()
	return w.awaitOutput("ssh mx4 swaks --server "+floatingAddress+" --timeout 2 --quit-after banner", `220 (`+pattern+`)\.`)[1]
}

// The address leaves a stopping node only after its client has finished, and does not return with the node.
func TestFloatingAddress(t *testing.T) {
	t.Parallel()
	w, share := newKeepalivedWorld(t)
	recipe := strings.NewReplacer("/usr/share/quorumta", share, "apt install", ":", "editor ", ": ").
		Replace(codeBlocks(t, "high-availability.md", "A floating address")[0])
	w.runOn("mx1", recipe)
	w.awaitHolder("mx1")
	w.runOn("mx2", recipe)
	w.runOn("mx3", recipe)

	var client *smtp.Client
	err := netns.Within(fmt.Sprintf("/proc/%d/ns/net", w.pid), func() (err error) {
		client, err = smtp.Dial(floatingAddress + ":25")
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	w.runOn("mx1", "kill $(cat /run/quorumta/pid)")
	w.awaitOutput("cat /var/log/quorumta/keepalived", "accepts_mail is already running")
	if err := client.Quit(); err != nil {
		t.Errorf("the restart interrupted a session: %v", err)
	}
	successor := w.awaitHolder("mx[23]")
	w.runOn("mx1", "systemctl restart quorumta")
	w.awaitOutput("cat /var/log/quorumta/keepalived", "(?s)MASTER STATE.*FAULT STATE.*BACKUP STATE")
	w.awaitNodes()
	if got := w.awaitHolder(`mx\d`); got != successor {
		t.Errorf("the address moved from %s to %s", successor, got)
	}
	w.runOn("mx4", "swaks --server "+floatingAddress+" --from ups@corp.example --to bob@else.example")
}

func TestAnsibleSetsUpTheFloatingAddress(t *testing.T) {
	if !*runAnsible {
		t.Skip("run make ansible")
	}
	t.Parallel()
	runner := testenv.Program(t, "ansible-core", "ansible-playbook")
	w, share := newKeepalivedWorld(t)
	w.timeout = 5 * time.Minute // the other playbook tests compete for the CPU
	play := fmt.Sprintf("cd %[1]s/ansible; %[2]s site.yaml --tags keepalived --limit mx1 --connection local "+
		"-e ansible_become=false -e quorumta_share=%[1]s -e quorumta_floating_address=", share, runner)
	w.runOn("mx1", "echo 'vrrp_instance web {}' >/etc/keepalived/keepalived.conf")
	if out, _ := w.run(play + floatingAddress); !strings.Contains(out, "is not quorumta's") {
		t.Errorf("the playbook did not refuse to replace another configuration:\n%s", out)
	}
	w.runOn("mx1", "rm /etc/keepalived/keepalived.conf; "+play+"10.0.0.11")
	w.awaitOutput("ip address", `10\.0\.0\.11/`)
	w.runOn("mx1", play+floatingAddress)
	w.awaitHolder("mx1")
	if out := w.runOn("mx1", play+floatingAddress); !strings.Contains(out, "changed=0") {
		t.Error("the second run changed something")
	}
}
