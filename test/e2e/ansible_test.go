package e2e

import (
	"context"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"quorumta/bench/load"
	"quorumta/internal/testenv"
)

var runAnsible = flag.Bool("ansible", false, "run the Ansible playbook")

// playbookPassword is the content of a secret file that the playbook distributes.
const playbookPassword = "correct-horse-battery"

// playbook is a copy of deploy/ansible whose hosts are directories and loopback addresses of this machine.
type playbook struct {
	t            *testing.T
	root, runner string
	env          []string
	hosts, smtp  []string
	systemctl    string
	clusterPort  string
}

// newPlaybook prepares hosts that relay to the given address.
func newPlaybook(t *testing.T, relay string, hosts ...string) *playbook {
	p := &playbook{t: t, root: t.TempDir(), runner: testenv.RequireProgram(t, "ansible-core", "ansible-playbook")}
	systemd, err := filepath.Abs("testdata/systemd")
	if err == nil {
		err = os.CopyFS(p.root, os.DirFS("../../deploy/ansible"))
	}
	if err != nil {
		t.Fatal(err)
	}
	p.env = append(os.Environ(), "PATH="+systemd+":"+os.Getenv("PATH"), "UNIT_ROOT="+p.root, "UNIT_PROGRAM="+binary,
		"LC_ALL=C.UTF-8", "ANSIBLE_HOME="+p.root, "ANSIBLE_REMOTE_TMP="+filepath.Join(p.root, "tmp"))
	p.clusterPort = fmt.Sprint(testenv.ReservePort(t))
	p.systemctl = filepath.Join(systemd, "systemctl")
	for i, name := range hosts {
		p.addHost(name, fmt.Sprint("127.0.71.", i+1))
	}
	p.write("files/keys/password", playbookPassword+"\n")
	p.edit("{name: internet, mx: {}, ignore_target_hosts: [private]}", `{name: relay, hosts: ["`+relay+`"]}`)
	p.edit("keep: {", "keep: {free_disk: 50MB, ")
	p.edit("log: {format: json}", "log: {format: json}\ndrain_grace: 200ms\n"+
		`transports: [{name: other, smtp: {auth: {hosts: ["127.0.0.1:1"], user: ann, password_file: keys/password}}}]`)
	return p
}

// addHost prepares a host. Its directory and its unit have the first label of its name.
func (p *playbook) addHost(host, address string) {
	name, _, _ := strings.Cut(host, ".")
	smtp := testenv.ReserveAddress(p.t).String()
	p.hosts = append(p.hosts, host)
	p.smtp = append(p.smtp, smtp)
	p.write(name+"/lock", "")
	p.write("host_vars/"+host+".yaml", fmt.Sprintf(`{ansible_host: %s, ansible_connection: local, ansible_become: false,
  ansible_python_interpreter: "{{ ansible_playbook_python }}", quorumta_user: "%d", quorumta_binary: %[3]q, quorumta_local_binary: %[3]q,
  quorumta_service: %s, quorumta_dir: %[5]s/etc, quorumta_data: %[5]s/data, quorumta_run: %[5]s,
  quorumta_cluster_port: %s, quorumta_smtp: %q, quorumta_metrics: %q, quorumta_trusted: [127.0.0.0/8], quorumta_files: [keys/password],
  quorumta_fallback_queue: trusted, quorumta_encryption_keys: encryption.keys}`,
		address, os.Getuid(), binary, name, filepath.Join(p.root, name), p.clusterPort, smtp, testenv.ReserveAddress(p.t)))
	p.t.Cleanup(func() { p.stop(name) })
}

func (p *playbook) stop(unit string) {
	cmd := exec.Command(p.systemctl, "stop", unit)
	cmd.Env = p.env
	if out, err := cmd.CombinedOutput(); err != nil {
		p.t.Errorf("stopping %s: %v: %s", unit, err, out)
	}
}

func (p *playbook) read(name string) string {
	text, _ := os.ReadFile(filepath.Join(p.root, name)) // a missing file is empty
	return string(text)
}

func (p *playbook) write(name, text string) {
	p.t.Helper()
	path := filepath.Join(p.root, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		p.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		p.t.Fatal(err)
	}
}

// edit changes the configuration template.
func (p *playbook) edit(old, new string) {
	p.t.Helper()
	const template = "templates/quorumta.yaml.j2"
	p.write(template, replaceOnce(p.t, p.read(template), old, new))
}

// run runs the playbook, checks that it prints no secret, and returns its output.
func (p *playbook) run(succeeds bool, flags ...string) string {
	p.t.Helper()
	cmd := exec.CommandContext(p.t.Context(), p.runner, append([]string{"-v", "--diff", "site.yaml"}, flags...)...)
	cmd.Dir, cmd.Env = p.root, p.env
	text, err := cmd.CombinedOutput()
	out := string(text)
	if (err == nil) != succeeds {
		p.t.Fatalf("ansible-playbook: %v\n%s\n%s", err, out, p.read("mx1/log"))
	}
	if strings.Contains(out, playbookPassword) || strings.Contains(out, "PRIVATE KEY") {
		p.t.Errorf("the playbook printed a secret:\n%s", out)
	}
	return out
}

// expectNoChange checks that another run changes nothing.
func (p *playbook) expectNoChange() {
	p.t.Helper()
	if out := p.run(true); len(regexp.MustCompile(`(?m)^mx\S+ +: ok=\d+ +changed=0 `).FindAllString(out, -1)) != len(p.hosts) {
		p.t.Errorf("the second run changed something:\n%s", out)
	}
}

// startLoad submits mail until stop is called, which checks that none was rejected.
func (p *playbook) startLoad(perSecond float64) (stop func() load.Report) {
	t := p.t
	clients, err := load.New(load.Options{Targets: p.smtp, Sessions: 6, Rate: perSecond, Size: 1000, ConnectTimeout: waitTimeout})
	if err != nil {
		t.Fatal(err)
	}
	loading, cancel := context.WithCancel(t.Context())
	result := make(chan load.Report, 1)
	go func() { result <- clients.Run(loading) }()
	return func() load.Report {
		cancel()
		r := <-result
		t.Logf("%d messages accepted during the rollouts", r.Acknowledged)
		if r.Acknowledged == 0 || r.Transient+r.Permanent+r.Unknown > 0 {
			t.Errorf("the rollouts rejected mail: %+v, %+v", r.Tally, r.Rejections)
		}
		return r
	}
}

// expectInstalled checks that every host still has the given configuration files.
func (p *playbook) expectInstalled(want string) {
	p.t.Helper()
	if got := p.installed(); got != want {
		p.t.Errorf("the installed files changed:\n%s\nwant:\n%s", got, want)
	}
}

func (p *playbook) installed() (all string) {
	for _, name := range p.hosts {
		all += p.read(name+"/etc/quorumta.yaml") + p.read(name+"/etc/keys/password")
	}
	return all
}

func TestAnsiblePlaybook(t *testing.T) {
	if !*runAnsible {
		t.Skip("takes minutes; run make ansible")
	}
	t.Parallel()
	relay := startSink(t)
	p := newPlaybook(t, relay.Address(), "mx1", "mx2", "mx3")
	oldKey := generateKey(t)
	newKey := generateKey(t)
	p.write("files/encryption.keys", oldKey.Key+"\n")
	if strings.Contains(p.run(true), oldKey.Key) {
		t.Error("the playbook printed the encryption key")
	}
	p.expectNoChange()

	stop := p.startLoad(30)
	p.write("files/encryption.keys", oldKey.Key+"\n"+newKey.Key+"\n")
	port := testenv.ReservePort(t)
	p.edit("listeners:\n", fmt.Sprintf("listeners:\n  - {name: more, address: \"{{ quorumta_address }}:%d\"}\n", port))
	p.edit("history: 7d", "history: 8d")
	p.edit("free_disk: 50MB", "free_disk: 40MB") // needs a restart
	p.run(true)
	if got, want := p.read("restarts"),
		"stop mx1\nstart mx1\nstop mx2\nstart mx2\nstop mx3\nstart mx3\n"; got != want || !answersSMTP(fmt.Sprint("127.0.71.3:", port)) {
		t.Errorf("the rollout did not take effect one node at a time; restarts:\n%s", got)
	}

	waitFor(t, "the new encryption key", func(context.Context) bool {
		e := status(t, filepath.Join(p.root, "mx1/etc/quorumta.yaml")).Encryption
		return e != nil && e.Active == newKey.ID
	})

	good := p.installed()
	p.write("files/keys/password", playbookPassword+"2\n")
	p.edit("history: 8d", "history: soon")
	if out := p.run(false); !strings.Contains(out, "expected a duration") {
		t.Errorf("the playbook does not show the error:\n%s", out)
	}
	p.expectInstalled(good)

	busy, err := net.Listen("tcp", "127.0.71.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = busy.Close() }()
	p.edit("history: soon", "history: 8d")
	p.edit(fmt.Sprintf("}}:%d", port), fmt.Sprintf("}}:%d", busy.Addr().(*net.TCPAddr).Port))
	if out := p.run(false); !strings.Contains(out, "address already in use") {
		t.Errorf("the playbook does not show the error:\n%s", out)
	}
	p.expectInstalled(good)

	accepted := stop().Acknowledged
	waitFor(t, "all mail to be delivered", func(context.Context) bool { return relay.Stats().Messages >= accepted })
}

// listHosts replaces the inventory with one that has no quorumta_domain.
func (p *playbook) listHosts() {
	p.write("inventory.yaml", "quorumta: {hosts: {"+strings.Join(p.hosts, ", ")+"}, vars: {quorumta_postmaster: ops@corp.example}}")
}

// expectRefusal checks that the playbook fails for the given reason.
func (p *playbook) expectRefusal(reason string, flags ...string) {
	p.t.Helper()
	if out := p.run(false, flags...); !strings.Contains(out, reason) {
		p.t.Fatalf("the playbook does not report %q:\n%s", reason, out)
	}
}

// expectMembers checks that exactly these nodes are members, and that all have caught up.
func (p *playbook) expectMembers(want ...string) {
	p.t.Helper()
	var members struct{ Ready []string }
	decode(p.t, must(p.t, "cluster", "wait", "--json", "--config", filepath.Join(p.root, "mx2/etc/quorumta.yaml")), &members)
	slices.Sort(members.Ready)
	if !slices.Equal(members.Ready, want) {
		p.t.Fatalf("the members are %v, want %v", members.Ready, want)
	}
}

func (p *playbook) remove(name string) {
	p.t.Helper()
	if err := os.RemoveAll(filepath.Join(p.root, name)); err != nil {
		p.t.Fatal(err)
	}
}

func TestAnsibleAddsAndReplacesNodes(t *testing.T) {
	if !*runAnsible {
		t.Skip("takes minutes; run make ansible")
	}
	t.Parallel()
	relay := startSink(t)
	p := newPlaybook(t, relay.Address(), "mx1.corp.example", "mx2.corp.example", "mx3.branch.example")
	p.write("files/encryption.keys", generateKey(t).Key+"\n")
	p.listHosts()
	p.run(true)
	p.expectMembers("mx1", "mx2", "mx3")
	if text := p.read("mx3/etc/quorumta.yaml"); !strings.Contains(text, "\nhostname: mx3.branch.example\n") {
		t.Errorf("the host name is not the inventory's:\n%s", text)
	}

	// Later nodes must not depend on the first keys.
	p.remove("secrets")
	must(t, "cluster", "certificate", "rotate", "--config", filepath.Join(p.root, "mx1/etc/quorumta.yaml"))
	stop := p.startLoad(5)
	p.addHost("mx4.corp.example", "127.0.71.4")
	p.listHosts()
	p.expectRefusal("None of the selected hosts", "--limit=mx4*")
	p.run(true)
	p.expectMembers("mx1", "mx2", "mx3", "mx4")

	// A node loses its data disk, and only the node that has joined can admit it.
	p.stop("mx1")
	p.remove("mx1/data")
	p.expectRefusal("Check that its disk is mounted", "--limit=mx1*,mx4*")
	p.remove("mx1/etc/quorumta.yaml")
	p.run(true, "--limit=mx1*,mx4*")
	p.expectMembers("mx1", "mx2", "mx3", "mx4")

	// An empty machine with another address replaces a dead one.
	p.stop("mx3")
	p.remove("mx3")
	p.write("mx3/lock", "")
	const variables = "host_vars/mx3.branch.example.yaml"
	p.write(variables, replaceOnce(t, p.read(variables), "127.0.71.3", "127.0.71.5"))
	p.run(true)
	p.expectMembers("mx1", "mx2", "mx3", "mx4")

	accepted := stop().Acknowledged
	waitFor(t, "all mail to be delivered", func(context.Context) bool { return relay.Stats().Messages >= accepted })
	p.expectNoChange()
}
