package exim

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"quorumta/internal/testenv"
	"quorumta/migrate"
)

// convertFiles writes files, in which "@/" stands for their directory, and converts exim.conf.
func convertFiles(t *testing.T, program string, files map[string]string) *migrate.Result {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(strings.ReplaceAll(text, "@/", dir+"/")), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	r, err := Convert(Source{Path: filepath.Join(dir, "exim.conf"), Hostname: "relay.corp.example", Program: program})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// login is a configuration with a smarthost that ends before the value of client_send.
const login = "begin routers\nr:\n transport = t\n driver = manualroute\n route_list = * a.example\nbegin transports\nt:\n driver = smtp\n hosts_require_auth = *\n" +
	"begin authenticators\na:\n driver = plaintext\n client_send = "

// A setting or table line that is not converted in full is reported with its location. Each case names it last.
func TestDifferencesAreReported(t *testing.T) {
	const (
		acl    = "acl_smtp_rcpt = r\nbegin acl\nr:\n deny\n"
		router = "begin transports\nt:\n driver = smtp\nbegin routers\nr:\n transport = t\n driver = manualroute\n"
		routes = router + " route_list = * a.example\n"

		redirect = "begin routers\nr:\n driver = redirect\n data = "
	)
	for _, c := range []struct{ text, table string }{
		{"some_future_option = false", ""},
		{"sender_unqualified_hosts = 10.0.0.0/8", ""},
		{"tls_advertise_hosts = !10.0.0.0/8", ""},
		{"message_size_limit = ${if eq{$received_port}{25}{1M}{0}}", ""},
		{"recipients_max = 5", ""},
		{"queue_only", ""},
		{"qualify_recipient = a.example", ""},
		{"qualify_domain = ${run{/bin/hostname}}", ""},
		{redirect + "/dev/null", ""},
		{redirect + "${lookup{$local_part}lsearch{@/table}}", "trash: /dev/null"},
		{login + "^ann^${lookup{ann}lsearch{@/table}}", "ann: pa^^ss"},
		{acl + " hosts = gate.example", ""},
		{acl + " encrypted = TLS1.3:*", ""},
		{acl + " condition = ${if eq{$domain}{a}{no}fail}", ""},
		{acl + " control = queue_only", ""},
		{routes + " no_verify", ""},
		{routes + " more = ${if eq{$domain}{a}}", ""},
		{routes + " caseful_local_part", ""},
		{router + " route_list = * a.example:b.example randomize", ""},
		{"begin rewrite\n*@a.example $1 FQ", ""},
		{"begin retry\n* refused_A F,1h,1m", ""},
		{acl + " hosts = net-iplsearch;@/table", "10.1.2.3/8: office"},
		{"begin retry\nann@a.example * F,1h,1m", ""},
		{router + " route_data = ${lookup{$domain}lsearch{@/table}}", "a.example: b.example/MX"},
		{router + " route_data = ${lookup{$domain}wildlsearch{@/table}}", `^a\.: b.example`},
		{router + " route_data = ${lookup{$domain}wildlsearch{@/table}}", "*.example: b.example\na.example: c.example"},
	} {
		file, text := "exim.conf", c.text
		if c.table != "" {
			file, text = "table", c.table
		}
		r := convertFiles(t, "", map[string]string{"exim.conf": c.text, "table": c.table})
		if !slices.ContainsFunc(r.Report, func(l migrate.ReportEntry) bool {
			return filepath.Base(l.File) == file && l.Line == strings.Count(text, "\n")+1 && l.Outcome != migrate.Converted && strings.Contains(text, l.Option)
		}) {
			t.Errorf("the last line of %q is not reported: %v", text, r.Report)
		}
	}
}

// The installed Exim decides which features exist, and the built-in parser takes over if it rejects the file.
func TestInstalledEximParsesTheFile(t *testing.T) {
	exim := testenv.RequireProgram(t, "exim4-daemon-light", "exim4")
	files := map[string]string{
		"exim.conf": "# A comment.\n.include @/more.conf\nlog_selector = +all\n",
		"more.conf": ".ifdef _HAVE_NO_SUCH_FEATURE\nprimary_hostname = a.example\n.else\nprimary_hostname = b.example\n.endif\n",
	}
	r := convertFiles(t, exim, files)
	if l := r.Report[0]; r.Parser != exim+" -bP" || r.Sections.Get("hostname") != "b.example" || filepath.Base(l.File) != "more.conf" || l.Line != 4 {
		t.Errorf("parser %q, host name %v, report %v; want exim -bP and b.example from more.conf:4", r.Parser, r.Sections.Get("hostname"), l)
	}
	files["exim.conf"] += "no_such_option = 1\n"
	if r := convertFiles(t, exim, files); !strings.HasPrefix(r.Parser, migrate.BuiltInParser) || !strings.Contains(r.Parser, "no_such_option") {
		t.Errorf("parser = %q, want the built-in parser and Exim's error", r.Parser)
	}
}

// A file name that contains a variable is looked up at run time, and $1 outlasts a match that fails.
func TestFileTestsAndCaptures(t *testing.T) {
	r := convertFiles(t, "", map[string]string{"lists/dev/settings": "", "exim.conf": `begin routers
lists:
  driver = redirect
  require_files = @/lists/$local_part/settings
  data = ann@a.example
begin rewrite
*@a.example "${if !match{$domain}{b}{$1@c.example}fail}" F
`})
	text := r.Format("", "")
	for _, want := range []string{`lookups.lists.get(rcpt.local + "/settings", "?") != "?"`, `? address.local + "@c.example"`} {
		if !strings.Contains(text, want) {
			t.Errorf("%s is missing in\n%s", want, text)
		}
	}
}

func TestSMTPSBecomesImplicitTLS(t *testing.T) {
	for protocol, want := range map[string]bool{"smtps": true, "smtp": false} {
		text := "begin transports\nt:\n driver = smtp\n port = 2465\n protocol = " + protocol +
			"\nbegin routers\nr:\n transport = t\n driver = manualroute\n route_list = * a.example\n"
		got := convertFiles(t, "", map[string]string{"exim.conf": text}).Format("exim.conf", "node: n1\n")
		if strings.Contains(got, "implicit: true") != want || !strings.Contains(got, "a.example:2465") {
			t.Errorf("protocol = %s gives\n%s", protocol, got)
		}
	}
}

// Defaults and Exim's list syntax in environment variables are converted, and the line that uses them is reported.
func TestEnvironmentVariables(t *testing.T) {
	t.Setenv("IMPORT_NETS", "10.0.0.0/8:127.0.0.1")
	t.Setenv("IMPORT_HOSTS", "a.example::587:b.example")
	t.Setenv("IMPORT_NAME", "a.example")
	const acl = "acl_smtp_rcpt = r\nbegin acl\nr:\n deny\n "
	for text, want := range map[string]string{
		"message_size_limit = ${env{IMPORT_UNSET}{$value}{1M}}":     "message: 1MB",
		"primary_hostname = ${env{IMPORT_NAME}{$value}{b.example}}": "${env.IMPORT_NAME}",
		"primary_hostname = mx${env{IMPORT_UNSET}{2}}.example":      "hostname: mx.example",
		acl + "hosts = ${env{IMPORT_NETS}{$value}{}}":               "[10.0.0.0/8, 127.0.0.1]",
		acl + "domains = ${env{IMPORT_UNSET}{$value}{a : b}}":       "[a, b]",
		"begin transports\nt:\n driver = smtp\nbegin routers\nr:\n transport = t\n driver = manualroute\n route_list = * ${env{IMPORT_HOSTS}}": "hosts: [a.example:587, b.example]",
		acl + "domains = ${env{IMPORT_NAME}}": "rcpt.domain == env.IMPORT_NAME",
	} {
		r := convertFiles(t, "", map[string]string{"exim.conf": text})
		if got := r.Format("", ""); !strings.Contains(got, want) {
			t.Errorf("%q gives\n%s\nwant %s", text, got, want)
		}
		if !slices.ContainsFunc(r.Report, func(l migrate.ReportEntry) bool {
			return l.Outcome != migrate.Converted && strings.Contains(l.Reason, "variable IMPORT_")
		}) {
			t.Errorf("the variable in %q is not reported: %v", text, r.Report)
		}
	}
}

// If Exim fails for a reason other than the configuration, the report quotes its message.
func TestEximFailureHasItsReason(t *testing.T) {
	program := filepath.Join(t.TempDir(), "exim")
	if err := os.WriteFile(program, []byte("#!/bin/sh\necho 'no spool directory' >&2\nexit 1\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	if r := convertFiles(t, program, map[string]string{"exim.conf": ""}); !strings.Contains(r.Parser, "no spool directory") {
		t.Errorf("parser = %q, want Exim's message", r.Parser)
	}
}

// A route without hosts defers its mail, and $host_address in a transport's host list matches every host.
func TestRoutesToSmarthosts(t *testing.T) {
	const text = "begin transports\nt:\n driver = smtp\n port = 25\n hosts_require_tls = $host_address\nbegin routers\nr:\n transport = t\n driver = manualroute\n route_list = "
	for route, want := range map[string]string{"* a.example": "tls: require", "a.example": ":defer: 451"} {
		r := convertFiles(t, "", map[string]string{"exim.conf": text + route})
		if got := r.Format("", ""); !strings.Contains(got, want) || r.Report.Count(migrate.Rerouted)+r.Report.Count(migrate.MorePermissive) > 0 {
			t.Errorf("route_list = %s gives\n%s\n%v\nwant %s", route, got, r.Report, want)
		}
	}
}

func TestWildcardDoesNotMatchNullSender(t *testing.T) {
	got := convertFiles(t, "", map[string]string{"exim.conf": "acl_smtp_rcpt = r\nbegin acl\nr:\n deny senders = *\n"}).Format("", "")
	if !strings.Contains(got, `sender.address != ""`) {
		t.Errorf("senders = * gives\n%s", got)
	}
}

// Doubled carets and colons in client_send are literal, and a value with stray ones yields no credentials.
func TestClientSendEscapes(t *testing.T) {
	for value, want := range map[string]string{
		"^ann^pa^^ss":        "pa^ss",
		"^ann^p^^a^^^^ss^^":  "p^a^^ss^",
		"^ann^pa::ss":        "pa:ss",
		"<; ^ann^pa:s;;s":    "pa:s;s",
		"ann^ann^pass":       "pass",
		": ann : pa^^s::s":   "pa^s:s",
		"^ann^pa:ss":         "",
		"^ann^pa^ss":         "",
		"admin^ann^password": "",
	} {
		r := convertFiles(t, "", map[string]string{"exim.conf": login + value})
		auth, _ := r.Transports[0].Get("smtp").(migrate.Mapping).Get("auth").(migrate.Mapping)
		if want == "" && (auth != nil || r.Report.Count(migrate.Stricter) == 0) || want != "" && (auth.Get("user") != "ann" || auth.Get("password") != want) {
			t.Errorf("client_send = %s gives %v, want the password %q: %v", value, auth, want, r.Report)
		}
		if warned := strings.Contains(r.Format("", ""), "password of the old one.\nrouters:"); warned != (want != "") {
			t.Errorf("client_send = %s: the routers have a comment about passwords: %t", value, warned)
		}
	}
}

// Submissions get qualify_domain, and the report says what the listeners accept although Exim does not.
func TestListenerToleranceIsReported(t *testing.T) {
	r := convertFiles(t, "", map[string]string{"exim.conf": "qualify_domain = corp.example\nacl_smtp_rcpt = r\nbegin acl\nr:\n accept hosts = 127.0.0.1\n control = submission\n"})
	if got := r.Listeners[0].Get("submission").(migrate.Mapping).Get("domain"); got != "corp.example" {
		t.Errorf("submission.domain = %v, want corp.example", got)
	}
	for _, want := range []string{"without a domain get @corp.example", "omit HELO"} {
		if !slices.ContainsFunc(r.Report, func(l migrate.ReportEntry) bool {
			return l.Outcome != migrate.Converted && strings.Contains(l.Reason, want)
		}) {
			t.Errorf("no difference mentions %q in %v", want, r.Report)
		}
	}
}

// An alias for /dev/null discards mail in Exim only if the router has a file_transport.
func TestNullAliasNeedsFileTransport(t *testing.T) {
	for option, want := range map[string]int{"": 1, " file_transport = t\n": 0} {
		r := convertFiles(t, "", map[string]string{
			"aliases":   "both: ann,\n  /dev/null\n",
			"exim.conf": "begin routers\nr:\n driver = redirect\n data = ${lookup{$local_part}lsearch{@/aliases}}\n" + option,
		})
		if got := r.Report.Count(migrate.Rerouted); got != want {
			t.Errorf("%q: %d lines say that mail goes elsewhere, want %d: %v", option, got, want, r.Report)
		}
	}
	for next, want := range map[string]string{
		"  transport = t": migrate.HopDiscarded, "*** Error in setting up pipe, file, or autoreply:": migrate.HopDeferred,
	} {
		if got := new(Server).parseRoutes("a@b.example -> /dev/null\n" + next); got.Routes[0].Hop != want {
			t.Errorf("%q: parseRoutes() = %v, want %s", next, got, want)
		}
	}
}

// The checks of Debian's configuration for bad recipients and header syntax become rules.
func TestRecipientCountAndHeaderSyntax(t *testing.T) {
	r := convertFiles(t, "", map[string]string{"exim.conf": "acl_smtp_rcpt = r\nacl_smtp_data = d\nbegin acl\nr:\n deny condition = ${if <{$recipients_count}{${eval:$rcpt_count/2}}}\n" +
		"d:\n deny !verify = header_syntax\n accept\n"})
	for _, want := range []string{"message.recipients < message.rcpt_commands/2", "!message.valid_addresses"} {
		if got := r.Format("", ""); !strings.Contains(got, want) {
			t.Errorf("%s is missing in\n%s", want, got)
		}
	}
}
