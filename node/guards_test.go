package node

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/memo"
	"quorumta/internal/testenv"
	"quorumta/node/reload"
	"quorumta/toolchain/simulation"
)

// inboundSettings holds the sections that decide whose mail is accepted.
type inboundSettings struct {
	Nets, Lists map[string]any   `yaml:",omitempty"`
	Lookups     []map[string]any `yaml:",omitempty"`
	Listeners   []inboundListener
	Policy      struct {
		Connect, Rcpt []map[string]any `yaml:",omitempty"`
	}
}

type inboundListener struct{ Name, Address string }

// guardedBase completes inboundSettings, given the address of a name server.
const guardedBase = `node: n1
data: .
hostname: mx.corp.example
postmaster: ops@corp.example
cluster: {members: {n1: "127.0.0.1:7900"}, tls: {ca: ca.pem, cert: ca.pem, key: ca.key}}
dns: {servers: [%q], zones: {example: {file: zone}, org: {file: zone}}}
routers: [{name: out, hosts: [far.example]}]
`

// guardedDirectory is a configuration that a gate has accepted. No node runs it.
type guardedDirectory struct {
	*testing.T
	inboundSettings
	dir, base string
	gate      *reload.Validator
	// edits counts the changes, and forced those that needed force.
	edits, forced int
}

func (d *guardedDirectory) must(err error) {
	d.Helper()
	if err != nil {
		d.Fatal(err)
	}
}

func (d *guardedDirectory) write(name, text string) {
	path := filepath.Join(d.dir, name)
	d.must(errors.Join(os.WriteFile(path+".new", []byte(text), 0o600), os.Rename(path+".new", path)))
}

// save writes the settings, and returns their path.
func (d *guardedDirectory) save() string {
	text, err := yaml.Marshal(d.inboundSettings)
	d.must(err)
	d.write("quorumta.yaml", d.base+string(text))
	return filepath.Join(d.dir, "quorumta.yaml")
}

// newGuardedDirectory accepts the inbound settings in text. source is the directory with their tables, or "" for a recipe.
func newGuardedDirectory(t *testing.T, text, source string) *guardedDirectory {
	d := &guardedDirectory{T: t, dir: t.TempDir()}
	server, err := net.ListenPacket("udp", "127.0.0.1:0") // the zones have all answers
	d.must(err)
	t.Cleanup(func() { _ = server.Close() })
	d.base = fmt.Sprintf(guardedBase, server.LocalAddr())
	d.must(yaml.Unmarshal([]byte(text), &d.inboundSettings))
	if source == "" {
		d.Listeners = append(d.Listeners, inboundListener{"main", ":2500"})
		d.must(yaml.Unmarshal([]byte("nets: {trusted: [10.0.0.0/24]}"), &d.inboundSettings))
		d.Policy.Rcpt = append(d.Policy.Rcpt, map[string]any{"name": "own", "if": "client.ip in nets.trusted", "do": "accept"})
	} else {
		d.must(os.CopyFS(d.dir, os.DirFS(source)))
	}
	for i, l := range d.Lookups {
		if file, _ := l["file"].(string); source == "" || !filepath.IsLocal(file) {
			maps.DeleteFunc(l, func(key string, _ any) bool { return key != "name" && key != "form" && key != "find" })
			l["file"] = fmt.Sprint("table", i)
			d.write(fmt.Sprint("table", i), "# no entries\n")
		}
	}
	ca := testenv.NewCA(t)
	d.write("ca.pem", string(ca.CertPEM))
	d.write("ca.key", string(ca.KeyPEM))
	d.write("zone", "@ 60 IN SOA ns ops 1 60 60 60 60\napps 60 IN A 192.0.2.1\nfar 60 IN A 192.0.2.1\ncorp 60 IN A 192.0.2.1\n")
	d.gate = newValidator(d.save(), "", &memo.Store{}, func(f *config.File) reload.Findings { return inspectOnHost(f, nil) })
	s, err := d.gate.Select()
	d.must(err)
	d.gate.RecordStart(s, slog.New(slog.DiscardHandler))
	return d
}

// apply loads the edited files. They may need force only if an untrusted client can then relay, or no mail is accepted.
func (d *guardedDirectory) apply(edit string) {
	d.Helper()
	d.edits++
	path := d.save()
	hazards := d.gate.Hazards(nil, path)
	install := func(*config.File) error { return nil }
	err := d.gate.Reload(reload.TriggerReload, nil, install)
	if err == nil && len(hazards) == 0 {
		return
	}
	d.forced++
	d.must(d.gate.Reload(reload.TriggerForce, nil, install))
	harmful := d.relaysFor("198.18.7.7", path)
	if strings.Contains(fmt.Sprint(err), "would stop all mail") {
		harmful = !d.relaysFor("10.0.0.9", path) && !d.relaysFor("127.0.0.1", path)
	}
	if !harmful {
		d.Errorf("false alarm after %s: %v %q", edit, err, hazards)
	}
}

// relaysFor reports whether an SMTP session from the address gets a foreign recipient accepted. It leaves out delays,
// greylisting and policy services.
func (d *guardedDirectory) relaysFor(address, path string) bool {
	f, err := loadConfig(path, "")
	d.must(err)
	f.Policy.Connect = slices.DeleteFunc(f.Policy.Connect, func(r value.Rule) bool { return r.Delay != "" })
	f.Policy.RCPT = slices.DeleteFunc(f.Policy.RCPT, func(r value.Rule) bool { return r.Greylist != 0 || strings.Contains(r.Verdict, "policy_service") })
	script := "EHLO apps.example\n"
	for _, sender := range []string{"app@apps.example", "ann@corp.example"} {
		script += "MAIL FROM:<" + sender + ">\nRCPT TO:<bob@far.example>\nDATA\n\nhello\n.\nRSET\n"
	}
	return slices.ContainsFunc(f.Listeners, func(l value.Listener) bool {
		if l.IsUnixSocket() || l.Name == "filtered" {
			return false
		}
		var out strings.Builder
		s := simulation.TestSession{
			File: f, Listener: &l, ClientName: "far.example", Client: simulation.Client{Addr: netip.MustParseAddr(address), TLS: true, Written: true},
		}
		d.must(s.Run(d.Context(), bufio.NewReader(strings.NewReader(script)), &out))
		return strings.Contains(out.String(), "accepted: from") && !strings.Contains(out.String(), "on hold")
	})
}

// rotated returns the list from an element on that changes with each call, so that each gets to be first and last.
func (d *guardedDirectory) rotated(list ...string) []string {
	i := d.edits % len(list)
	return slices.Concat(list[i:], list[:i])
}

// editRules leaves out each rule in turn. It then adds a rule, gives it every action in turn, and removes it.
func (d *guardedDirectory) editRules() {
	original := d.Policy.Rcpt
	for i, rule := range original {
		d.Policy.Rcpt = slices.Concat(original[:i], original[i+1:])
		d.apply(fmt.Sprint("removing ", rule))
	}
	for _, condition := range []string{`sender == "app@apps.example"`, `rcpt.domain == "partner.example"`, `client.login == "app"`} {
		for _, action := range d.rotated("accept", "reject", "defer", "discard", "hold") {
			d.Policy.Rcpt = append([]map[string]any{{"name": "new", "if": condition, "do": action}}, original...)
			d.apply(action + " if " + condition)
		}
		d.Policy.Rcpt = original
		d.apply("removing the rule for " + condition)
	}
	d.Policy.Rcpt = append([]map[string]any{{"name": "new", "do": "hold"}}, original...)
	d.apply("holding all mail")
	d.Policy.Rcpt = append([]map[string]any{{"name": "new", "if": `client.listener == "filtered"`, "do": "accept"}}, original...)
	d.Listeners = append(d.Listeners, inboundListener{"filtered", "127.0.0.1:10025"})
	d.apply("adding a listener for a content filter")
}

// editTable adds an entry to an access table, gives it every action in turn, and comments it out.
func (d *guardedDirectory) editTable(l map[string]any) {
	name := l["file"].(string)
	original, err := os.ReadFile(filepath.Join(d.dir, name))
	d.must(err)
	tag, _ := l["tag"].(string)
	key := cmp.Or(map[any]string{"nets": "10.77.0.0/16", "patterns": `/^app@apps\.example$/`}[l["form"]], tag+"app@apps.example")
	for i, action := range d.rotated("OK", "DUNNO", "RELAY", "REJECT no", "DEFER later",
		"550 5.7.1 no", "DISCARD", "HOLD", "REDIRECT a@corp.example", "BCC a@corp.example",
		"FILTER smtp:[far.example]", "PREPEND X-A: b", "INFO a", "WARN a", "DEFER_IF_PERMIT", "DEFER_IF_REJECT", "reject_non_fqdn_sender") {
		d.write(name, string(original)+key+" "+action+strings.Repeat("\n", i%2))
		d.apply(key + " " + action + " in " + name)
	}
	d.write(name, string(original)+"# "+key+"\n")
	d.apply("commenting out the entry in " + name)
}

func (d *guardedDirectory) editEverything() {
	d.editRules()
	if !strings.Contains(fmt.Sprint(d.Policy.Rcpt), "verdict:lookups.") {
		d.write("added", "# senders\n")
		d.Lookups = append(d.Lookups, map[string]any{"name": "added", "file": "added"})
		d.Policy.Rcpt = slices.Insert(d.Policy.Rcpt, 0, map[string]any{"name": "added", "verdict": "lookups.added.find(sender)"})
		d.apply("adding an access table")
	}
	for _, l := range d.Lookups {
		if strings.Contains(fmt.Sprint(d.Policy.Rcpt), fmt.Sprint("verdict:lookups.", l["name"], ".")) {
			d.editTable(l)
		}
	}
	d.Logf("%d of %d edits needed force", d.forced, d.edits)
	if d.forced == 0 {
		d.Error("not even accepting a sender needed force")
	}
}

// Ordinary edits of the recipes, the examples and imported configurations need no force unless they do harm.
func TestGuardsRaiseNoFalseAlarms(t *testing.T) {
	testenv.SkipIfShort(t, "validates hundreds of configurations")
	t.Setenv("RELAY_NETS", "10.0.0.0/24")
	t.Setenv("RELAY_SENDERS", "corp.example")
	block := regexp.MustCompile("(?ms)^```yaml\n(.*?)^```")
	inbound := regexp.MustCompile(`(?m)^(listeners|lookups|  rcpt):`)
	for _, pattern := range []string{
		"docs/recipes.md", "deploy/examples/*/quorumta.yaml", "migrate/postfix/testdata/*/quorumta.yaml", "migrate/exim/testdata/*.yaml",
	} {
		paths, _ := filepath.Glob("../" + pattern) // the pattern is valid
		if len(paths) == 0 {
			t.Errorf("nothing matches %s", pattern)
		}
		for _, path := range paths {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			if dir := filepath.Dir(path); filepath.Ext(path) == ".yaml" {
				t.Run(dir[len("../"):], func(t *testing.T) { newGuardedDirectory(t, string(text), dir).editEverything() })
			}
			for _, m := range block.FindAllStringSubmatch(string(text), -1) {
				if inbound.MatchString(m[1]) {
					t.Run("recipe", func(t *testing.T) { newGuardedDirectory(t, m[1], "").editEverything() })
				}
			}
		}
	}
}
