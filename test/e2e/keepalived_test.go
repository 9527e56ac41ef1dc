package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/smtp"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"quorumta/bench/inject"
	"quorumta/internal/testenv"
	"quorumta/telemetry"
)

const floatingAddress = "10.0.0.10"

// newKeepalivedWorld returns machines that have the package's keepalived files, and no nodes. share is a copy of deploy.
func newKeepalivedWorld(t *testing.T) (w *world, share string) {
	requireNamespaces(t)
	for _, program := range []string{"keepalived", "curl", "swaks"} {
		testenv.RequireProgram(t, program, program)
	}
	w = newWorld(t)
	w.timeout = 5 * time.Minute // other tests compete for the CPU
	share = filepath.Join(w.dir, "share")
	if err := os.CopyFS(share, os.DirFS("../../deploy")); err != nil {
		t.Fatal(err)
	}
	// The machines share /usr with the host, so the files are added by read-only overlays.
	_, err := w.execute("bash", "-ec", `cd "$0/keepalived"
		install -D -t /run/world/usr/libexec/keepalived quorumta-check
		install -m 644 -D -t /run/world/usr/share/quorumta/keepalived keepalived.conf
		for dir in /usr/libexec /usr/share; do mount -t overlay -o lowerdir=/run/world$dir:$dir overlay $dir; done`, share)
	if err != nil {
		t.Fatal(err)
	}
	return w, share
}

// readmeCommands holds the lines of the README's installation.
type readmeCommands struct{ install, create, token, join, testAlert string }

// readREADMECommands returns these lines without their comments.
func readREADMECommands(t *testing.T) readmeCommands {
	t.Helper()
	var lines []string
	for line := range strings.Lines(codeBlocks(t, "../README.md", "Install a cluster")[0]) {
		command, _, _ := strings.Cut(line, "#")
		lines = append(lines, strings.TrimSpace(command))
	}
	if len(lines) != 5 {
		t.Fatalf("the README's installation has the lines %q, want five, which make nine commands", lines)
	}
	return readmeCommands{lines[0], "echo " + worldWebhook + " | " + lines[1], lines[2], lines[3], lines[4]}
}

// joinCommand creates a token, and returns the README's command with that input.
func (w *world) joinCommand(readme readmeCommands) string {
	w.t.Helper()
	return "echo " + strings.TrimSpace(w.runOn("mx1", readme.token)) + " | " + readme.join
}

// expectPrinted runs a command that must succeed and print the text.
func (w *world) expectPrinted(machine, command, want string) {
	w.t.Helper()
	if out := w.runOn(machine, "exec 2>&1; "+command); !strings.Contains(out, want) {
		w.t.Errorf("%s printed %q, want %q", command, out, want)
	}
}

// expectRefusal runs a command that must fail with the text, and neither set up a node nor change keepalived's files.
func (w *world) expectRefusal(machine, command, want string) {
	w.t.Helper()
	const state = "ls -l --full-time /etc/keepalived; find /etc/quorumta -name '*.key' -o -name quorumta.yaml | wc -l"
	before := w.runOn(machine, state)
	w.expectPrinted(machine, "! "+command, want)
	if after := w.runOn(machine, state); after != before {
		w.t.Errorf("%s changed the files from\n%s\nto\n%s", command, before, after)
	}
}

// installAmidMistakes follows the README, except that mx3 gets the address only once it is running. Each step is first
// tried with mistakes.
func (w *world) installAmidMistakes() {
	w.t.Helper()
	readme := readREADMECommands(w.t)
	with := func(command, address string) string { return strings.Replace(command, floatingAddress, address, 1) }
	w.expectRefusal("mx1", with(readme.create, "10.0.0.1"), "fixed address")
	w.expectRefusal("mx1", with(readme.create, "10.0.0.2"), "another host")
	w.expectRefusal("mx1", with(readme.create, "10.0.0.254"), "another host") // a mail server
	w.expectRefusal("mx1", with(readme.create, "10.0.1.10"), "outside this machine's subnets")
	w.expectRefusal("mx1", readme.create+" --router-id 0", "between 1 and 255")
	w.expectRefusal("mx1", `{ mount --bind /dev/null "$(command -v keepalived)"; `+readme.create+"; }", "apt install keepalived")
	w.expectPrinted("mx1", readme.create, "this node holds")
	w.expectPrinted("mx1", readme.create+" --ensure", "keepalived is already set up")
	w.expectRefusal("mx1", readme.create, "add --ensure")
	w.expectPrinted("mx2", w.joinCommand(readme), "(interface eth0, router ID 21)")

	w.expectPrinted("mx1", readme.token, "--join 10.0.0.1:7900 --floating-address "+floatingAddress+" and")
	join := w.joinCommand(readme)
	w.expectRefusal("mx3", with(join, "10.0.0.2"), "fixed address of node n2")
	w.expectRefusal("mx3", with(join, "10.0.0.3"), "fixed address of this machine")
	w.runOn("mx3", "echo 'vrrp_instance web {}' >/etc/keepalived/keepalived.conf")
	w.expectRefusal("mx3", join, "was not written by quorumta")
	w.expectPrinted("mx3", strings.Replace(join, "--floating-address "+floatingAddress, "", 1), "joined without --floating-address")
	w.runOn("mx3", "grep web /etc/keepalived/keepalived.conf; rm /etc/keepalived/keepalived.conf; quorumta cluster wait")
	_, add, _ := strings.Cut(strings.TrimSpace(codeBlocks(w.t, "high-availability.md", "A floating address")[0]), "\n")
	w.expectRefusal("mx3", with(add, "10.0.0.1"), "fixed address of node n1")
	w.expectPrinted("mx3", add, "(interface eth0, router ID 21)")
	w.expectRefusal("mx3", with(add, "10.0.0.11"), "already set up for the floating address")
}

// awaitHolder waits until a machine that matches the pattern greets the clients of the floating address.
func (w *world) awaitHolder(pattern string) (name string) {
	w.t.Helper()
	return w.awaitOutput("ssh mx4 swaks --server "+floatingAddress+" --timeout 2 --quit-after banner", `220 (`+pattern+`)\.`)[1]
}

// The address leaves a stopping node only after its client has finished, and does not return with the node.
func TestFloatingAddress(t *testing.T) {
	t.Parallel()
	w, _ := newKeepalivedWorld(t)
	w.installAmidMistakes()
	holder := w.awaitHolder(`mx\d`)
	w.awaitOutput("quorumta cluster status", `floating address 10\.0\.0\.10: holder: n\d; could take it: n\d and n\d\n`)
	for name, rank := range map[string]string{"mx1": "00", "mx2": "10", "mx3": "01"} {
		w.expectPrinted(name, `curl -s --noproxy '*' 'http://127.0.0.1:9125/vrrp-rank?bit=[0-1]' | tr -d '\n'`, rank)
	}
	w.expectPrinted(holder, "sed s/127.0.0.1:9125/127.0.0.1:9200/ /etc/quorumta/quorumta.yaml >/etc/quorumta/edited.yaml; "+
		"quorumta check --config /etc/quorumta/edited.yaml || true; rm /etc/quorumta/edited.yaml", "keepalived checks this node at 127.0.0.1:9125")
	log := "ssh " + holder + " cat /var/log/quorumta/keepalived"

	var client *smtp.Client
	err := inject.InNamespace(fmt.Sprintf("/proc/%d/ns/net", w.pid), func() (err error) {
		client, err = smtp.Dial(floatingAddress + ":25")
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	// After an upgrade of the package, the command updates the file without breaking the connection.
	w.runOn(holder, "echo '# newer' >>/run/world/usr/share/quorumta/keepalived/keepalived.conf")
	w.expectPrinted(holder, "quorumta cluster floating-address "+floatingAddress, "wrote /etc/keepalived/keepalived.conf")
	w.awaitOutput(log, "Reloading")
	w.runOn(holder, "kill $(cat /run/quorumta/pid)")
	w.awaitOutput(log, "(?s)Reloading.*accepts_mail is already running")
	if err := client.Quit(); err != nil {
		t.Errorf("the restart interrupted a session: %v", err)
	}
	successor := w.awaitHolder("mx[^" + strings.TrimPrefix(holder, "mx") + "]")
	w.runOn(holder, "systemctl restart quorumta")
	w.awaitOutput(log, "(?s)Reloading.*FAULT STATE.*BACKUP STATE")
	w.runOn(holder, "quorumta cluster wait")
	if got := w.awaitHolder(`mx\d`); got != successor {
		t.Errorf("the address moved from %s to %s", successor, got)
	}
	w.runOn("mx4", "swaks --server "+floatingAddress+" --from ups@corp.example --to bob@else.example")

	w.runOn(successor, codeBlocks(t, "high-availability.md", "A floating address")[1])
	w.awaitHolder("mx[^" + strings.TrimPrefix(successor, "mx") + "]")
}

// The shipped checks rank the states of a node. The priority 0 means that it cannot hold the address.
func TestKeepalivedPriorities(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t, "runs curl")
	testenv.RequireProgram(t, "curl", "curl")
	const (
		slow       = "the disk is slow or has failed"
		hanging    = "the disk of the fallback queue is not responding"
		noShard    = "queue unavailable: no shard is accepting mail"
		noQuorum   = "no quorum: only 1 of 3 nodes can be reached"
		waiting    = "; clients are kept waiting"
		overloaded = "refusing all clients for lack of memory; mail is accepted on n2"
	)
	for _, c := range []struct {
		plain, fallback string // the reasons at the two URLs, or "" for success
		priority        int
	}{
		{"", "", 176},
		{noQuorum, "", 126}, {noShard, "", 126},
		{slow, slow, 76}, {"", hanging, 76}, {noShard, hanging, 76},
		{noShard, noShard, 26}, {noShard, noShard + waiting, 26},
		{noQuorum, noQuorum + waiting + ", and no quorum exists elsewhere", 26}, {noQuorum, noQuorum + waiting, 0},
		{noQuorum, noQuorum, 0}, {noQuorum, "the disk has no space for the fallback queue", 0},
		{overloaded, overloaded, 0}, {"draining", "draining", 0},
	} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/readyz" {
				http.NotFound(w, r)
				return
			}
			reason := c.plain
			if r.URL.Query().Has("fallback") {
				reason = c.fallback
			}
			if reason != "" {
				http.Error(w, reason, http.StatusServiceUnavailable)
			}
		}))
		if got := keepalivedPriority(t, node.Listener.Addr().String(), floatingAddress); got != c.priority {
			t.Errorf("%+v: got the priority %d", c, got)
		}
		node.Close()
	}
}

// Healthy nodes have different priorities, so that only one claims a free address. The holder outranks them all, and an
// ailing holder none of them. A node with the file of release 28b0bacb, which has 200, lies between the two groups.
func TestKeepalivedPrioritiesDiffer(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t, "runs curl")
	testenv.RequireProgram(t, "curl", "curl")
	testenv.RequireProgram(t, "iproute2", "ip")
	const heldAddress = "127.0.0.1"
	var backups, holders, ailingHolders []int
	for rank := range 8 {
		var notReady error
		endpoints := new(telemetry.Telemetry)
		endpoints.SetVRRPRank(func() int { return rank })
		endpoints.SetFallbackReady(func() error { return nil })
		priority := func(address string) int {
			node := httptest.NewServer(endpoints.Handler(func() error { return notReady }))
			defer node.Close()
			return keepalivedPriority(t, node.Listener.Addr().String(), address)
		}
		backups = append(backups, priority(floatingAddress))
		holders = append(holders, priority(heldAddress))
		notReady = errors.New("no quorum")
		ailingHolders = append(ailingHolders, priority(heldAddress))
	}
	if len(slices.Compact(slices.Sorted(slices.Values(backups)))) != len(backups) {
		t.Errorf("some of the priorities %v are equal", backups)
	}
	if slices.Max(backups) >= 200 || slices.Min(holders) <= 200 || slices.Max(ailingHolders) >= slices.Min(backups) {
		t.Errorf("backups have %v, holders %v, and holders with only a fallback queue %v", backups, holders, ailingHolders)
	}
}

// keepalivedPriority runs the checks of the shipped configuration, and adds up their weights as keepalived does.
func keepalivedPriority(t *testing.T, metrics, address string) int {
	t.Helper()
	config := strings.NewReplacer("/usr/libexec", "../../deploy", "${METRICS}", metrics, "${ADDRESS}", address).
		Replace(shippedFile(t, "keepalived/keepalived.conf"))
	priority, _ := strconv.Atoi(regexp.MustCompile(`priority (\d+)`).FindStringSubmatch(config)[1])
	for _, check := range regexp.MustCompile(`script "(.*)"[^}]*?(?:weight (\d+)\s*)?}`).FindAllStringSubmatch(config, -1) {
		weight, _ := strconv.Atoi(check[2]) // 0 if there is none
		if exec.Command("sh", strings.Fields(check[1])...).Run() == nil {
			priority += weight
		} else if weight == 0 {
			return 0
		}
	}
	return priority
}

// startGeneratedNodes generates three nodes at once, edits their configurations with a sed script, and starts them.
func (w *world) startGeneratedNodes(edit string) {
	w.t.Helper()
	install := codeBlocks(w.t, "installation.md", "Generate all nodes at once")
	w.runOn("mx1", "echo "+worldWebhook+" | "+install[0]+"sed -i '"+edit+"' q/*/quorumta.yaml")
	for _, name := range labMachines {
		w.runOn("mx1", strings.ReplaceAll(install[1], "mx1", name))
	}
	w.awaitNodes()
}

// onDisks runs a script for the directory $disk, which holds the data of each of the machines.
func (w *world) onDisks(script string, machines ...string) {
	w.t.Helper()
	for _, name := range machines {
		if _, err := w.execute("env", "disk="+filepath.Join(w.dir, name, "var/lib/quorumta"), "bash", "-ec", script); err != nil {
			w.t.Fatal(err)
		}
	}
}

// While all disks are paused, keepalived and HAProxy still lead clients to a node. Once one disk is back, they lead
// them to its node.
func TestClientsReachANodeWhileDisksPause(t *testing.T) {
	t.Parallel()
	haproxy := testenv.RequireProgram(t, "haproxy", "haproxy")
	testenv.RequireProgram(t, "e2fsprogs", "mkfs.ext4")
	w, share := newKeepalivedWorld(t)
	w.onDisks(`truncate -s 4G "$disk.img"; mkfs.ext4 -q -E lazy_journal_init=1 "$disk.img"; mount -o loop "$disk.img" "$disk"; chown quorumta: "$disk"`, labMachines...)
	w.startGeneratedNodes(`s/127.0.0.1:9125/:9125/; s/^nets:/&\n  balancers: [10.0.0.4]/; s/tls: offer/&, proxy: balancers, fallback_queue: trusted/; s,"10.0.0.0/8",10.0.0.0/30\,10.0.0.10,`)
	for _, name := range labMachines {
		w.runOn(name, "quorumta cluster wait; cp /usr/share/quorumta/keepalived/keepalived.conf /etc/keepalived; systemctl start keepalived")
	}
	w.runOn("mx4", "mkdir /var/lib/haproxy; setsid "+haproxy+" -db -f "+share+"/haproxy/haproxy.cfg >log 2>&1 &")
	const greet = "swaks --timeout 5 --quit-after banner --server "
	const send = "swaks --from ups@corp.example --to bob@else.example --server "
	w.awaitOutput(greet+floatingAddress, "220 mx")

	t.Cleanup(func() { w.onDisks(`fsfreeze --unfreeze "$disk" || true`, labMachines...) })
	w.onDisks(`fsfreeze --freeze "$disk"`, labMachines...)
	for _, name := range labMachines {
		w.runOn(name, "setsid "+send+name+".corp.example >/dev/null 2>&1 &") // only a write reveals the pause
	}
	for _, name := range labMachines {
		w.awaitOutput("ssh "+name+" cat /var/log/quorumta/keepalived | grep 'effective priority' | tail -n 1", ` to (7[6-9]|[89]\d|1[01]\d|12[0-2])\n`)
		w.awaitOutput("ssh mx4 cat log", "fallback/"+name+" is DOWN")
		w.awaitOutput("ssh mx4 cat log", "smtp/"+name+" is DOWN")
	}
	w.awaitOutput(greet+"10.0.0.4", "220 mx")
	holder := w.awaitOutput(greet+floatingAddress, `220 (mx\d)`)[1]

	healthy := "mx1"
	if holder == healthy {
		healthy = "mx2"
	}
	w.onDisks(`fsfreeze --unfreeze "$disk"`, healthy)
	w.awaitOutput(greet+floatingAddress, "220 "+healthy)
	w.awaitOutput("ssh mx4 cat log | grep fallback/"+healthy+" | tail -n 1", "is UP")
	w.expectPrinted("mx3", send+"10.0.0.4", "220 "+healthy)
	w.runOn(healthy, send+floatingAddress)
}

func TestAnsibleSetsUpTheFloatingAddress(t *testing.T) {
	if !*runAnsible {
		t.Skip("run make ansible")
	}
	t.Parallel()
	runner := testenv.RequireProgram(t, "ansible-core", "ansible-playbook")
	w, share := newKeepalivedWorld(t)
	w.startGeneratedNodes("")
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
	// The file is the one that the command would write, with the router ID that was derived from the first address.
	w.expectPrinted("mx1", "quorumta cluster floating-address "+floatingAddress, "already set up for 10.0.0.10 (interface eth0, router ID 22)")
	if out := w.runOn("mx1", play+floatingAddress); !strings.Contains(out, "changed=0") {
		t.Error("the second run changed something")
	}
}
