package importcmd

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/migrate"
	"quorumta/node"
	"quorumta/toolchain/compile"
)

// passesCheck implements Checker.
func passesCheck(path string, w io.Writer) (valid bool, defects int) {
	r, err := node.Check(context.Background(), node.CheckOptions{Path: path, Force: true, AllowDefects: true})
	r.Print(w)
	return err == nil, r.NewDefects
}

// An existing file is overwritten only with --force, and the report goes to the requested place.
func TestImportWritesConfigurationAndReport(t *testing.T) {
	dir := t.TempDir()
	path := func(name string) string { return filepath.Join(dir, name) }
	for name, text := range map[string]string{
		"main.cf": "compatibility_level = 3.6\nmynetworks = 192.0.2.0/24\nsmtpd_proxy_filter = 127.0.0.1:1\nmyhostname = a.example\n",
		"n1.yaml": "# a comment\nnode: n7\nhostname: n7.example\ndata: data\ncluster:\n  tls: {ca: ca.pem, cert: n7.pem, key: n7.key}\nkeep: {free_disk: 1GB}\n",
		"there":   "mine",
	} {
		if err := os.WriteFile(path(name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	run := func(o outputFlags) (string, string, error) {
		var out, err bytes.Buffer
		c := postfixCmd{Main: path("main.cf"), outputFlags: o}
		failed := c.Run(cli.Streams{Out: &out, Err: &err}, passesCheck)
		return out.String(), err.String(), failed
	}

	out, report, err := run(outputFlags{Node: path("n1.yaml")})
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"node: n7\n", "data: " + path("data"), "key: " + path("n7.key"), "keep: {free_disk: 1GB}", "hostname: a.example"} {
		if !strings.Contains(out, want) {
			t.Errorf("the configuration lacks %q:\n%s", want, out)
		}
	}
	if strings.Contains(out, "n7.example") {
		t.Errorf("the host name came from the --node file, want the one from main.cf:\n%s", out)
	}
	if !strings.HasPrefix(report, "Verdict: not ready") || !strings.Contains(report, "\nCheck: failed\n") ||
		!strings.Contains(report, "\nDecisions:\n"+path("main.cf")+":3: more open: smtpd_proxy_filter") {
		t.Errorf("want a verdict, a failed check of the incomplete node file, and smtpd_proxy_filter as the first decision:\n%s", report)
	}

	if _, _, err := run(outputFlags{Out: path("there")}); err == nil || !strings.Contains(err.Error(), "--force") {
		t.Errorf("import to an existing file = %v, want an error that mentions --force", err)
	}
	if text, _ := os.ReadFile(path("there")); string(text) != "mine" {
		t.Errorf("the existing file now contains %q, want it unchanged", text)
	}
	if out, report, err := run(outputFlags{Out: path("there"), Report: path("report"), JSON: true, Force: true}); err != nil || out+report != "" {
		t.Errorf("import with --force = %v, stdout %q, stderr %q; want silent success", err, out, report)
	}
	if text, _ := os.ReadFile(path("report")); !bytes.Contains(text, []byte(`"fate": "more open"`)) && !bytes.Contains(text, []byte(`"fate":"more open"`)) {
		t.Errorf("report = %s, want JSON with the fate more open", text)
	}
}

// Every importer keeps the listener for the sendmail command, and accepts its mail before all other rules.
func TestImportKeepsSendmailListener(t *testing.T) {
	dir := t.TempDir()
	path := func(name string) string { return filepath.Join(dir, name) }
	for name, text := range map[string]string{
		"main.cf": "smtpd_client_restrictions = reject\n", "exim.conf": "acl_smtp_connect = deny\n", "sendmail.mc": "DAEMON_OPTIONS(`Name=local')\n",
		"n1.yaml": strings.Replace(newConfig, "listeners: [", "listeners: [{name: cron, address: /run/mail/in, submission: {}}, ", 1),
		"ca.pem":  "", "n1.pem": "", "n1.key": "",
	} {
		if err := os.WriteFile(path(name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for node, socket := range map[string]string{"": "/run/quorumta/sendmail", path("n1.yaml"): "/run/mail/in"} {
		o := outputFlags{Node: node}
		for _, c := range []interface {
			Run(cli.Streams, Checker) error
		}{
			&postfixCmd{Main: path("main.cf"), outputFlags: o}, &eximCmd{Config: path("exim.conf"), outputFlags: o},
			&sendmailCmd{Config: path("sendmail.mc"), outputFlags: o},
		} {
			var out, report bytes.Buffer
			if err := c.Run(cli.Streams{Out: &out, Err: &report}, passesCheck); err != nil {
				t.Fatal(err)
			}
			// Only Sendmail rejects anything from programs.
			const accept = `    - \{name: programs, if: 'client.listener == "local" && client.login != ""', do: accept\}`
			first := ""
			if _, is := c.(*sendmailCmd); is {
				first = `    - \{name: unknown users, .*\n`
			}
			for _, want := range []string{
				`name: local,?\s+address: `, `name: local,?\s+address: ` + socket + `,?\s+submission: \{`, "  rcpt:\n" + first + accept,
			} {
				if len(regexp.MustCompile(want).FindAllString(out.String(), -1)) != 1 {
					t.Errorf("%T: no %q in\n%s", c, want, &out)
				}
			}
		}
	}
}

// The import writes a defect of the old configuration, and reports it.
func TestImportReportsDefects(t *testing.T) {
	dir := writeGenerated(t, generated{files: map[string]string{
		"main.cf": "compatibility_level = 3.6\nmyhostname = hub.test\nmydestination =\nmynetworks = 172.0.0.0/8\n",
	}})
	var out, report strings.Builder
	if err := (&postfixCmd{Main: filepath.Join(dir, "main.cf")}).Run(cli.Streams{Out: &out, Err: &report}, passesCheck); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(out.String(), "172.0.0.0/8") || !strings.Contains(report.String(), "\nCheck: failed\n") ||
		!strings.Contains(report.String(), "with 172.16.0.0/12") {
		t.Errorf("want the network in the configuration, and its correction in the report:\n%s\n%s", &out, &report)
	}
}

// A table line that a node would skip is a decision in the report, with its file and line.
func TestImportReportsSkippedTableLines(t *testing.T) {
	dir := writeGenerated(t, generated{files: map[string]string{
		"main.cf": "compatibility_level = 3.6\nmyhostname = hub.test\nmydestination =\nmynetworks = 127.0.0.0/8\ntransport_maps = pcre:@/routes\n",
		"routes":  "/@a\\.test$/ smtp:[10.0.0.7]\n/^(?!x)/ smtp:[10.0.0.8]\n",
	}})
	var report strings.Builder
	if err := (&postfixCmd{Main: filepath.Join(dir, "main.cf")}).Run(cli.Streams{Out: new(bytes.Buffer), Err: &report}, passesCheck); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"\nCheck: passed\n", "\nDecisions:\n" + dir + "/routes:2: goes elsewhere"} {
		if !strings.Contains(report.String(), want) {
			t.Errorf("%q is missing in\n%s", want, &report)
		}
	}
}

// Every entry that a node cannot apply is a decision, and an entry that Postfix ignores too is not.
func TestUnusableEntriesAreDecisions(t *testing.T) {
	for name, c := range map[string]struct{ setting, table, verdict string }{
		"next hop":        {"transport_maps = texthash:@/table", "a.test smtp:[10.0.0.7]:nosuch\n", "not ready"},
		"inline next hop": {"transport_maps = inline:{a.test=smtp:[10.0.0.7]:nosuch}", "", "not ready"},
		"failing alias":   {"alias_maps = hash:@/table", "list: ann@b.test, :fail: closed\n", "not ready"},
		"missing include": {"alias_maps = hash:@/table", "list: :include:@/missing\n", "not ready"},
		"duplicate key":   {"transport_maps = hash:@/table", "a.test smtp:[10.0.0.7]\na.test smtp:[10.0.0.8]\n", "ready"},
	} {
		dir := writeGenerated(t, generated{files: map[string]string{"table": c.table, "master.cf": "smtp inet n - n - - smtpd\n",
			"main.cf": "compatibility_level = 3.6\nmyhostname = hub.test\nmynetworks = 127.0.0.0/8\nalias_maps =\n" + c.setting + "\n"}})
		var report strings.Builder
		cmd := postfixCmd{Main: filepath.Join(dir, "main.cf"), Master: filepath.Join(dir, "master.cf")}
		if err := cmd.Run(cli.Streams{Out: io.Discard, Err: &report}, passesCheck); err != nil {
			t.Fatal(err)
		}
		if !strings.HasPrefix(report.String(), "Verdict: "+c.verdict) || !strings.Contains(report.String(), "\nCheck: passed") {
			t.Errorf("%s: want a passed check and the verdict %q:\n%s", name, c.verdict, &report)
		}
	}
}

// A table that several lookups read is reported as empty only once.
func TestEmptyTableIsReportedOnce(t *testing.T) {
	dir := writeGenerated(t, generated{files: map[string]string{"access": "", "ca.pem": "", "n1.pem": "", "n1.key": "",
		"new.yaml": migrate.NodeSection + `hostname: hub.test
postmaster: ann@hub.test
listeners: [{name: smtp, address: ":25"}]
lookups: [{name: a, file: access, tag: "To:"}, {name: b, file: access, tag: "To:"}]
routers: [{name: internet, mx: {}}]
`}})
	f, err := config.LoadAny(filepath.Join(dir, "new.yaml"), "")
	if err != nil {
		t.Fatal(err)
	}
	if got := compile.ReviewTables(f, nil); len(got) != 1 {
		t.Errorf("ReviewTables() = %q, want one warning", got)
	}
}

// The import keeps the placeholder for a restriction that alone prevents open relaying, and makes a decision of a
// configuration that already is an open relay.
func TestImportGuardsAgainstOpenRelay(t *testing.T) {
	const routers = " accept\nbegin routers\nmx:\n driver = dnslookup\n transport = t\nbegin transports\nt:\n driver = smtp\n"
	for statement, want := range map[string]string{
		" deny condition = ${perl{is_stranger}}\n": "is deferred (451)",
		"": "more open: policy.rcpt: the rules let any client send to any recipient",
	} {
		dir := writeGenerated(t, generated{
			files: map[string]string{"exim.conf": "primary_hostname = hub.test\nacl_smtp_rcpt = r\nbegin acl\nr:\n" + statement + routers},
		})
		var report strings.Builder
		if err := (&eximCmd{Config: filepath.Join(dir, "exim.conf")}).Run(cli.Streams{Out: io.Discard, Err: &report}, passesCheck); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(report.String(), want) {
			t.Errorf("%q is missing in\n%s", want, &report)
		}
	}
}
