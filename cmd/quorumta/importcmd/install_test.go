package importcmd

import (
	"cmp"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/config/store"
)

// An import for a trial node is installed with the real node's identity and sendmail socket, but only if it passes
// the check.
func TestInstallKeepsTheNodeIdentity(t *testing.T) {
	keys := map[string]string{"ca.pem": "", "n1.pem": "", "n1.key": ""}
	node := func(text string) string {
		keys["quorumta.yaml"] = text
		return filepath.Join(writeGenerated(t, generated{files: keys}), "quorumta.yaml")
	}
	original := strings.Replace(newConfig, "listeners: [", "listeners: [{name: local, address: /run/mail/in, submission: {}}, ", 1)
	trial, real := node(newConfig), node(original)
	dir := writeGenerated(t, generated{
		files: map[string]string{"main.cf": "myhostname = old.test\nmydestination =\nmynetworks = 127.0.0.0/8\nrelayhost = [10.0.0.9]\n"},
	})
	s, imported := cli.Streams{Out: io.Discard, Err: io.Discard}, filepath.Join(dir, "new.yaml")
	if err := (&postfixCmd{Main: filepath.Join(dir, "main.cf"), Node: trial, Out: imported}).Run(s, passesCheck); err != nil {
		t.Fatal(err)
	}
	install := installCmd{File: imported, Config: real}
	edit(t, imported, "routers:", "ruoters:")
	err := install.Run(s, passesCheck)
	if text, _ := os.ReadFile(real); err == nil || string(text) != original {
		t.Fatalf("Run() with an invalid file = %v, and left\n%s", err, text)
	}
	edit(t, imported, "ruoters:", "routers:")
	if err := install.Run(s, passesCheck); err != nil {
		t.Fatal(err)
	}
	f, err := config.LoadAny(real, "")
	if err != nil {
		t.Fatal(err)
	}
	text, _ := os.ReadFile(real)
	if l := localListener(f); f.Hostname != "old.test" || l == nil || l.Address != "/run/mail/in" || strings.Contains(string(text), filepath.Dir(trial)) {
		t.Errorf("want the imported settings, the node's socket and nothing of the trial node:\n%s", text)
	}
	if kept, _ := os.ReadFile(real + ".before-import"); string(kept) != original {
		t.Errorf("the copy of the original is\n%s", kept)
	}
}

// installation is a real node, a trial node and a converted configuration for the latter, each in its own directory.
type installation struct {
	installCmd
	trial string
}

// newInstallation writes the two configurations. TRIAL and WORK in the converted one stand for the directories of
// the trial node and of that file.
func newInstallation(t *testing.T, node, converted string, nodeFiles, workFiles map[string]string) installation {
	write := func(name, text string, more map[string]string) string {
		files := map[string]string{name: text, "ca.pem": "", "n1.pem": "", "n1.key": ""}
		maps.Copy(files, more)
		return writeGenerated(t, generated{files: files})
	}
	const own = "keep: {history: 7d}\n"
	x := installation{trial: write("quorumta.yaml", newConfig+own, map[string]string{"sendmail-users": "ann\n"})}
	work := write("new.yaml", "", workFiles)
	x.File, x.Config = filepath.Join(work, "new.yaml"), filepath.Join(write("quorumta.yaml", node, nodeFiles), "quorumta.yaml")
	text := strings.NewReplacer("TRIAL", x.trial, "WORK", work, "ca.pem", x.trial+"/ca.pem", "hub.test", "old.test").Replace(converted + own)
	if err := os.WriteFile(x.File, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return x
}

// run returns the output of the command.
func (x installation) run() (string, error) {
	var out strings.Builder
	err := x.Run(cli.Streams{Out: &out, Err: &out}, passesCheck)
	return out.String(), err
}

// nodeFiles returns the content of each file in the real node's directory.
func (x installation) nodeFiles() map[string]string {
	all := map[string]string{}
	names, _ := filepath.Glob(filepath.Join(filepath.Dir(x.Config), "*"))
	for _, name := range names {
		text, _ := os.ReadFile(name)
		all[filepath.Base(name)] = string(text)
	}
	return all
}

// The node's own settings survive however its file is written.
func TestInstallReadsAnyLayout(t *testing.T) {
	const own = "admin: {socket: own.sock}\nkeep: {history: 3d}\n"
	node := newConfig + own + "dsn: {max_body: 1KB}\n"
	for name, text := range map[string]string{
		"Windows":  "\ufeff---\r\n" + strings.ReplaceAll(node, "\n", "\r\n") + "...\r\n",
		"quoted":   strings.NewReplacer("admin:", `"admin":`, "keep:", "# a comment\n'keep' :").Replace(node),
		"indented": "  " + strings.ReplaceAll(node, "\n", "\n  "),
		"flow":     "{node: n1, data: data, cluster: {members: {n1: '127.0.0.1:7900'}, tls: {ca: ca.pem, cert: n1.pem, key: n1.key}},\nadmin: {socket: own.sock}, keep: {history: 3d}, dsn: {max_body: 1KB}}",
		"included": strings.Replace(node, own, "include: own.yaml\n", 1),
	} {
		x := newInstallation(t, text, strings.Replace(newConfig, "data:", `"data":`, 1), map[string]string{"own.yaml": own}, nil)
		out, err := x.run()
		if err != nil {
			t.Errorf("%s: %v: %s", name, err, out)
			continue
		}
		f, err := config.LoadAny(x.Config, "")
		if err != nil || f.Hostname != "old.test" || filepath.Base(f.Admin.Socket) != "own.sock" ||
			!strings.Contains(out, "removed: dsn\n") || !strings.Contains(x.nodeFiles()["quorumta.yaml"], "history: 3d") {
			t.Errorf("%s: %v: %s\n%s", name, err, out, x.nodeFiles()["quorumta.yaml"])
		}
	}
}

// ldapLookup refers to a password file as the import names it.
const ldapLookup = "lookups: [{name: people, ldap: {servers: ['ldaps://127.0.0.1:9'], base: 'dc=test', filter: '(mail=%s)', attributes: [mail], bind_dn: 'cn=relay', password_file: WORK/new.yaml.people.password}}]\n"

// A refusal says what to correct and where, and leaves the node's directory as it was.
func TestFailedInstallChangesNothing(t *testing.T) {
	work := map[string]string{"new.yaml.people.password": "new\n", "users": "ann\n", "more.yaml": "dsn: {max_body: 1KB}\n"}
	for want, c := range map[string]struct{ node, more string }{
		"new.yaml:16:":                           {newConfig, "rewrites: [{name: r, to: nonsense}]\n"},
		"sendmail-users belongs to the trial":    {newConfig, "lists: {users: {file: TRIAL/sendmail-users}}\n"},
		"users, which is missing or differs":     {newConfig, "lists: {users: {file: users}}\n"},
		"more.yaml, which is missing or differs": {newConfig, "include: mor*.yaml\n"},
	} {
		x := newInstallation(t, c.node, newConfig+ldapLookup+c.more, map[string]string{"people.password": "in use\n", "users": "bob\n"}, work)
		before := x.nodeFiles()
		if out, err := x.run(); err == nil || !strings.Contains(out+err.Error(), want) || !maps.Equal(before, x.nodeFiles()) {
			t.Errorf("Run() = %v: %s; want %q and no change, have %v", err, out, want, slices.Sorted(maps.Keys(x.nodeFiles())))
		}
	}
}

// A repeated installation changes nothing, unless it replaces edits, which it saves. A linked configuration stays so.
func TestRepeatedInstallLosesNothing(t *testing.T) {
	x := newInstallation(t, "", newConfig+ldapLookup, map[string]string{"target.yaml": newConfig}, map[string]string{"new.yaml.people.password": "secret\n"})
	if err := errors.Join(os.Remove(x.Config), os.Symlink("target.yaml", x.Config)); err != nil {
		t.Fatal(err)
	}
	install := func() map[string]string {
		t.Helper()
		if out, err := x.run(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return x.nodeFiles()
	}
	first := install()
	if !maps.Equal(first, install()) || first["people.password"] != "secret\n" || !strings.Contains(first["target.yaml"], "password_file: people.password") {
		t.Errorf("want the password in the node's directory, and no change by the second run: %v", x.nodeFiles())
	}
	edit(t, x.Config, "10.0.0.5", "10.0.0.77")
	if files := install(); files["quorumta.yaml.before-import"] != newConfig || !strings.Contains(files["quorumta.yaml.before-import.2"], "10.0.0.77") {
		t.Errorf("want copies of both replaced versions: %v", files)
	}
}

// A node that is managed by pushes needs the restart first, because it may lack the groups that can read the new files.
func TestInstallPreparesAPush(t *testing.T) {
	x := newInstallation(t, strings.Replace(newConfig, "cluster: {", "cluster: {managed_by: push, ", 1), newConfig, nil, nil)
	if out, err := x.run(); err != nil || !strings.Contains(out, "restart quorumta && quorumta apply") || !strings.Contains(x.nodeFiles()["quorumta.yaml"], "old.test") {
		t.Errorf("Run() = %v: %s; want the file installed, and a restart and a push as the next steps", err, out)
	}
}

// What is installed works on any node: it has its tables and keys, and does not depend on the node's host name.
func TestInstallPreparesACluster(t *testing.T) {
	converted := strings.Replace(newConfig, "listeners: [", "listeners: [{name: lan, address: '192.0.2.1:26', submission: {}}, ", 1) + `
lookups: [{name: a, file: WORK/users}, {name: b, file: /etc/passwd}]
dkim: [{name: k, if: 'sender.domain == hostname && sender.local != "hostname"', domain: sender.domain, selector: '"s"', key: '"WORK/" + sender.domain + ".pem"'}]
`
	work := map[string]string{"users": "ann yes\n", "old.test.pem": "key"}
	x := newInstallation(t, newConfig+"shared: [listeners]\n", converted, map[string]string{"users": "other\n"}, work)
	x.KeepPaths = true
	for _, table := range []string{filepath.Dir(x.File) + "/users", "2-users"} {
		if out, err := x.run(); err != nil || !strings.Contains(x.nodeFiles()["quorumta.yaml"], "file: "+table) {
			t.Fatalf("Run() = %v: %s; want the table %s in %v", err, out, table, x.nodeFiles())
		}
		x.KeepPaths = false
	}
	installed, err := readConfiguration(x.Config)
	if err != nil {
		t.Fatal(err)
	}
	files := x.nodeFiles()
	for _, want := range []string{"domain: old.test", "nodes: [n1]", "shared: [listeners]", "/etc/passwd", `== "old.test" && sender.local != "hostname"`} {
		if !strings.Contains(files["quorumta.yaml"], want) {
			t.Errorf("%s is not in\n%s", want, files["quorumta.yaml"])
		}
	}
	keys, _ := filepath.Glob(filepath.Dir(x.Config) + "/*/old.test.pem")
	if files["users"] != "other\n" || files["2-users"] != "ann yes\n" || len(keys) != 1 || unsharedFiles(installed.File) != nil {
		t.Errorf("want copies of the table and the key, have %v and %v", files, keys)
	}
	for changes := range 2 {
		if warnings := store.ImportedTableWarnings(installed.File); len(warnings) != changes {
			t.Errorf("after %d changes to the source, the warnings are %q", changes, warnings)
		}
		edit(t, filepath.Dir(x.File)+"/users", "ann", "anna")
	}
}

// The warning about purging names each file of the old server once, and no other file.
func TestOldServerFilesAreListed(t *testing.T) {
	const text = "lookups: [{name: a, file: /etc/mail/access}, {name: b, file: /etc/mail/access}, {name: c, file: /etc/email-addresses}, {name: d, file: /etc/mailname}]\n"
	f, err := config.Decode([]byte(text), "/etc/quorumta/quorumta.yaml", config.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if got, want := oldServerFiles(f), []string{"/etc/email-addresses", "/etc/mail/access"}; !slices.Equal(got, want) {
		t.Errorf("oldServerFiles() = %q, want %q", got, want)
	}
}

func TestInstallNamesMissingSocketsAndLocalAccounts(t *testing.T) {
	x := newInstallation(t, newConfig, newConfig+"logins: [{name: a, dovecot: WORK/auth}]\nlookups: [{name: b, file: /etc/passwd}]\n", nil, nil)
	out, err := x.run()
	if err != nil || !strings.Contains(out, "no socket at "+filepath.Dir(x.File)+"/auth") || !strings.Contains(out, accountsAdvice) {
		t.Errorf("Run() = %v: %s", err, out)
	}
}

// The node keeps its alert channels, its next-hop check and its certificates, unless the import has its own.
func TestInstallKeepsMonitoringAndCertificates(t *testing.T) {
	const own = `alerts: {channels: [{name: chat, mail: {to: [team@hub.test]}}]}
next_hop_check: {interval: 15m}
tls: {cert: node.pem, key: node.key, acme: {http: ":80"}}
certificates: [{name: extra, cert: extra.pem, key: extra.key}]
acme: {directory: "https://ca.test/", terms: accepted, certificates: [{name: public, names: [hub.test]}]}
`
	nodeFiles := map[string]string{"node.pem": "", "node.key": "", "extra.pem": "", "extra.key": ""}
	workFiles := map[string]string{"old.pem": "", "old.key": ""}
	kept := []string{"team@hub.test", "interval: 15m", "node.pem", `http: ":80"`, "extra.pem", "ca.test"}
	for name, c := range map[string]struct {
		imported     string
		want, unwant []string
	}{
		"nothing":                 {want: kept},
		"the trial's certificate": {imported: "tls: {cert: TRIAL/mx.pem, key: TRIAL/mx.key}\n", want: kept},
		"its own certificate": {
			imported: "tls: {cert: WORK/old.pem, key: WORK/old.key}\n",
			want:     []string{"old.pem", "team@hub.test", "interval: 15m"}, unwant: []string{"node.pem"},
		},
		"only other settings of these sections": {
			imported: "tls: {acme: {tls: ':443'}}\nalerts: {name: relay}\n",
			want:     []string{":443", "node.pem", "node.key", "name: relay", "team@hub.test"},
		},
		"its own monitoring": {
			imported: "alerts: {channels: [{name: ops, mail: {to: [ops@old.test]}}]}\nnext_hop_check: {interval: 1h}\n",
			want:     []string{"ops@old.test", "interval: 1h", "node.pem"}, unwant: []string{"team@hub.test", "15m"},
		},
	} {
		x := newInstallation(t, newConfig+own, newConfig+c.imported, nodeFiles, workFiles)
		var first string
		for range 2 {
			if out, err := x.run(); err != nil {
				t.Fatalf("%s: %v: %s", name, err, out)
			}
			first = cmp.Or(first, x.nodeFiles()["quorumta.yaml"])
		}
		text := x.nodeFiles()["quorumta.yaml"]
		if text != first {
			t.Errorf("%s: the second run changed\n%s\nto\n%s", name, first, text)
		}
		for _, setting := range slices.Concat(c.want, c.unwant) {
			if has := strings.Contains(text, setting); has != slices.Contains(c.want, setting) {
				t.Errorf("%s: %s is present: %v, in\n%s", name, setting, has, text)
			}
		}
	}
}

// The next-hop check that the node keeps must not name routers that the import has replaced.
func TestInstallDropsExceptionsForReplacedRouters(t *testing.T) {
	withRouter := func(name string) string {
		return strings.Replace(newConfig, "routers:\n", "routers:\n  - {name: "+name+", if: 'rcpt.domain == \"a.test\"', hosts: [a.test]}\n", 1)
	}
	for router, want := range map[string][]string{"branch": {"branch"}, "other": {}} {
		x := newInstallation(t, withRouter("branch")+"next_hop_check: {interval: 15m, except: [branch]}\n", withRouter(router), nil, nil)
		out, err := x.run()
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		f, err := config.LoadAny(x.Config, "")
		if err != nil {
			t.Fatal(err)
		}
		if check := f.NextHopCheck; check.Interval == 0 || !slices.Equal(check.Except, want) || strings.Contains(out, "except: branch") != (len(want) == 0) {
			t.Errorf("with the router %s, the check is %+v, and the output %s", router, check, out)
		}
	}
}

func TestInstallListsWhatItRemoves(t *testing.T) {
	node := strings.Replace(newConfig, `address: ":25"}`, `address: ":25", fallback_queue: scanners}, {name: second, address: ":2526"}`, 1)
	x := newInstallation(t, node+"nets: {scanners: [10.9.0.0/16], office: [10.1.0.0/16]}\n", newConfig+"nets: {office: [10.1.0.0/16]}\n", nil, nil)
	const want = "removed or replaced:\n  hostname\n  postmaster\n  in listeners[smtp]: fallback_queue\n  listeners[second], with its address\n  nets.scanners\nT"
	if out, err := x.run(); err != nil || !strings.Contains(out, want) {
		t.Errorf("Run() = %v: %s; want %q", err, out, want)
	}
	if out, err := x.run(); err != nil || strings.Contains(out, "removed") {
		t.Errorf("the second Run() = %v: %s; want nothing removed", err, out)
	}
}
