package shipped

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"quorumta/node/setup"
)

const (
	root = "../../"
	// hostname is the name of every relay.
	hostname = "relay.office.example"
	// deviceNetwork is trusted wherever the administrator supplies the network.
	deviceNetwork = "10.20.0.0/24"
	deviceAddress = "10.20.0.9"
	// untrustedAddress is trusted nowhere. The gateway example exempts it from greylisting.
	untrustedAddress = "203.0.113.40"
)

// configuration is a shipped configuration and its clients.
type configuration struct {
	// name is the file's path below deploy, unless generate is set.
	name     string
	generate func(t *testing.T, program string) string
	// edits holds pairs of old and new text.
	edits []string
	// port defaults to 25, and device to deviceAddress.
	port, device string
	// login is set if devices log in over TLS, and strict if their mail is not repaired.
	login, strict bool
	// forwarder is the address of a server that forwards internet mail, and inbound a domain that anyone may send to.
	forwarder, inbound string
	// rows names the differences that quirks show only with this configuration.
	rows map[quirk]string
}

// The rows of the manual that apply to one configuration.
const (
	unlistedSender = "Sender that the container example does not list"
	onlyLogin      = "Bare LF from a client that is trusted only for its login"
)

var configurations = []configuration{
	{name: "init", generate: initMachine},
	{name: "init for a local script", generate: initMachine, device: "127.0.0.1"},
	{name: "init --node", generate: initDirectory("--node=n1=10.0.0.1", "--trust="+deviceNetwork)},
	{name: "init --nodes --trust", generate: initDirectory("--nodes=1", "--trust="+deviceNetwork), port: "8001"},
	{name: "init --nodes", generate: initDirectory("--nodes=1"), port: "8001", device: "127.0.0.1", strict: true},
	{name: "ansible/templates/quorumta.yaml.j2", edits: []string{"{{ quorumta_smtp }}", ":25", "{{ quorumta_trusted | to_json }}", "[" + deviceNetwork + "]",
		"{% if quorumta_fallback_queue is defined %}, fallback_queue: {{ quorumta_fallback_queue }}{% endif %}", ""}},
	{name: "kubernetes/chart/values.yaml", edits: []string{"# trusted:", "trusted:"}, port: "2525", device: "10.244.0.9"},
	{name: "container/quorumta.yaml", port: "2525"},
	{name: "compose/quorumta.yaml", port: "2525", device: "172.30.25.129"},
	{name: "examples/border/quorumta.yaml", edits: []string{"delay: 2s", "delay: 1ms"}, forwarder: "10.0.0.25", inbound: "cider.example"},
	{name: "examples/container/quorumta.yaml", rows: map[quirk]string{nullSender: unlistedSender, shortDomain: unlistedSender, addressLiteral: unlistedSender}},
	{name: "examples/exchange/quorumta.yaml", edits: []string{"10.0.0.25", "10.20.0.25"}, forwarder: "10.20.0.25"},
	{
		name: "examples/gateway/quorumta.yaml", edits: []string{"30/1m", "900/1m", "60/1m", "900/1m"}, device: "10.8.0.7",
		forwarder: "10.8.0.25", inbound: "canal.example",
	},
	{name: "examples/satellite/quorumta.yaml", device: "127.0.0.1"},
	{name: "examples/sendmail/quorumta.yaml", device: "10.30.0.9", inbound: "quay.example"},
	{
		name: "examples/submission/quorumta.yaml", port: "587",
		login: true, rows: map[quirk]string{{lineEnds, lfInContent}: onlyLogin, {lineEnds, lfEverywhere}: onlyLogin, emptyChunk: "Missing headers"},
	},
}

// environment holds the variables of the containers.
var environment = []string{"MAIL_NETS=" + deviceNetwork, "RELAY_NETS=" + deviceNetwork, "RELAY_SENDERS=office.example *.office.example"}

func TestEveryShippedConfigurationIsCompared(t *testing.T) {
	deploy := root + "deploy/"
	must(t, filepath.WalkDir(deploy, func(path string, _ os.DirEntry, err error) error {
		listed := slices.ContainsFunc(configurations, func(c configuration) bool { return deploy+c.name == path })
		if strings.HasPrefix(filepath.Base(path), "quorumta.yaml") && !listed {
			t.Errorf("%s is missing from the list of configurations", path)
		}
		return err
	}))
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

func write(t *testing.T, path, text string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.WriteFile(path, []byte(text), 0o600))
}

// run runs a program that must succeed, and returns its output.
func run(t *testing.T, program string, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s", program, args, err, out)
	}
	return string(out)
}

// initNode runs init and returns the directory of the node n1.
func initNode(t *testing.T, program string, flags ...string) string {
	dir, err := os.MkdirTemp("", "shipped") // short enough for the admin socket
	must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	run(t, program, append([]string{"init", "--dir", dir, "--port=7900", "--postmaster=ops@office.example"}, flags...)...)
	return filepath.Join(dir, "n1")
}

func initDirectory(flags ...string) func(*testing.T, string) string {
	return func(t *testing.T, program string) string {
		return read(t, initNode(t, program, flags...)+"/quorumta.yaml")
	}
}

// initMachine returns what init writes on a machine with the package, without the socket of the sendmail command.
func initMachine(t *testing.T, _ string) string {
	path, err := setup.Machine{Hostname: hostname,
		Dir: t.TempDir(), Nodes: setup.PlanMachineNode("127.0.0.1", 7900), Now: time.Now(), Postmaster: "ops@office.example",
		Trust: []netip.Prefix{netip.MustParsePrefix(deviceNetwork)}}.Write()
	must(t, err)
	return regexp.MustCompile(`.*\{name: local, .*\n`).ReplaceAllString(read(t, path), "")
}

// sectionsOf returns the top-level sections of a configuration whose keys match a pattern.
func sectionsOf(text, keys string) string {
	return strings.Join(regexp.MustCompile(`(?m)^(?:`+keys+`):.*\n(?:[ #].*\n)*`).FindAllString(text, -1), "")
}

// inboundSections returns the sections that decide which mail is accepted and how it is repaired, and copies their
// tables to dir. Stand-ins replace the directory, the passwords and ClamAV; the other filters are optional.
func (c configuration) inboundSections(t *testing.T, program, dir string) string {
	var text string
	if c.generate != nil {
		text = c.generate(t, program)
	} else {
		text = read(t, root+"deploy/"+c.name)
	}
	for edit := range slices.Chunk(c.edits, 2) {
		if !strings.Contains(text, edit[0]) {
			t.Fatalf("the configuration lacks %q", edit[0])
		}
		text = strings.ReplaceAll(text, edit[0], edit[1])
	}
	if strings.HasPrefix(c.name, "kubernetes/") {
		text = strings.ReplaceAll(sectionsOf(text, "config"), "\n  ", "\n")
	}
	if strings.HasPrefix(c.name, "examples/") {
		tables, _ := filepath.Glob(filepath.Join(root, "deploy", filepath.Dir(c.name), "*")) // the pattern is valid
		for _, path := range tables {
			write(t, filepath.Join(dir, filepath.Base(path)), strings.ReplaceAll(read(t, path), "203.0.113 ", "198.51.100 ")) // admit the untrusted client
		}
	}
	var backends struct{ Logins []struct{ Name string } }
	must(t, yaml.Unmarshal([]byte(sectionsOf(text, "logins")), &backends))
	text = sectionsOf(text, "listeners|nets|lists|lookups|limits|rates|filters|policy")
	for _, b := range backends.Logins {
		text += fmt.Sprintf("logins: [{name: %s, password: '\"sesame\"', plain: true}]\n", b.Name)
	}
	text = regexp.MustCompile(`    ldap:\n(?:      .*\n)*`).ReplaceAllString(text, "    pairs: bob@corp.example=bob\n")
	return strings.ReplaceAll(text, "/run/clamav/clamd.ctl", `"`+serve(t, scanNothing)+`"`)
}

// relay is a running node that sends all mail to its own hop, except that of viaPostfix.
type relay struct {
	*hop
	program, dir string
	device       client
	lastID       int
}

// start runs a node with the inbound sections of c.
func (c configuration) start(t *testing.T, program string, internal *internalServer) *relay {
	r := &relay{hop: startHop(t), program: program, dir: initNode(t, program, "--nodes=1"), lastID: 1_000_000}
	r.device = client{
		source: cmp.Or(c.device, deviceAddress), server: "127.0.0.1:" + cmp.Or(c.port, "25"), domain: "else.example", tls: c.login, login: c.login,
	}
	const soa = "@ 60 IN SOA ns. ops. 1 60 60 60 60\n"
	write(t, r.dir+"/example.zone", "$ORIGIN example.\n"+soa+"* 60 IN A 192.0.2.1\n")
	write(t, r.dir+"/untrusted.zone", "$ORIGIN 203.in-addr.arpa.\n"+soa) // reverse lookups of the devices fail
	text := sectionsOf(read(t, r.dir+"/quorumta.yaml"), "node|data|cluster|admin|tls|postmaster")
	text += c.inboundSections(t, program, r.dir)
	text += fmt.Sprintf(`hostname: %s
routers: [{name: internal, if: sender == %q, hosts: [%q]}, {name: hop, hosts: [%q]}]
dns: {servers: ["127.0.0.1:53"], zones: {example: {file: example.zone}, 203.in-addr.arpa: {file: untrusted.zone}}}
keep: {free_disk: 10MB}
`, hostname, viaPostfix, internal.Address, r.address)
	write(t, r.dir+"/quorumta.yaml", text)
	var log strings.Builder
	node := exec.Command(program, "serve", "--config", r.dir+"/quorumta.yaml")
	node.Env = append(os.Environ(), environment...)
	node.Stderr = &log
	node.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, node.Start())
	exited := make(chan struct{})
	go func() {
		_ = node.Wait() // it is killed
		close(exited)
	}()
	t.Cleanup(func() {
		_ = node.Process.Kill()
		<-exited
	})
	waitFor(t, "the node to be ready", func() bool {
		select {
		case <-exited:
			t.Fatalf("the node has exited:\n%s\n%s", &log, text)
		default:
		}
		response, err := http.Get("http://127.0.0.1:8201/readyz")
		return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
	})
	return r
}

// newSession returns a session with an unused ID.
func (r *relay) newSession(quirks ...quirk) session {
	r.lastID++
	return session{id: r.lastID, quirks: quirks}
}

// awaitEmptyQueue waits until the hop has everything that the node has accepted.
func (r *relay) awaitEmptyQueue(t *testing.T) {
	waitFor(t, "an empty queue", func() bool {
		cmd := exec.CommandContext(t.Context(), r.program, "queue", "count", "--json", "--config", r.dir+"/quorumta.yaml")
		cmd.Env = append(os.Environ(), environment...)
		out, err := cmd.Output()
		count := struct{ Total int }{-1}
		return err == nil && json.Unmarshal(out, &count) == nil && count.Total == 0
	})
}
