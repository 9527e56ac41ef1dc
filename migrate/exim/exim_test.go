package exim

import (
	"bytes"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/internal/testenv"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// The generated configuration and the report match the golden files.
func TestConvertMatchesGoldenFiles(t *testing.T) {
	path, err := filepath.Abs("testdata/hosting.conf")
	if err != nil {
		t.Fatal(err)
	}
	result, err := Convert(Source{Path: path, Hostname: "machine.example"})
	if err != nil {
		t.Fatal(err)
	}
	result.Explain()
	var report bytes.Buffer
	if err := result.Report.Print(&report); err != nil {
		t.Fatal(err)
	}
	for file, text := range map[string]string{"hosting.yaml": result.Format("exim4.conf", "node: n1\n"), "hosting.report": report.String()} {
		text = strings.ReplaceAll(text, path, "/etc/exim4/exim4.conf")
		want := filepath.Join("testdata", file)
		if *update {
			if err := os.WriteFile(want, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		expected, err := os.ReadFile(want)
		if err != nil {
			t.Fatal(err)
		}
		if text != string(expected) {
			t.Errorf("%s differs from the golden file (run with -update to rewrite it); got:\n%s", file, text)
		}
	}
}

// TestOptions checks that main options, after macro expansion, have the values that exim -bP prints.
func TestOptions(t *testing.T) {
	exim := testenv.RequireProgram(t, "exim4-daemon-heavy", "exim4")
	f, err := readConfig("testdata/hosting.conf", "")
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile("testdata/hosting.conf")
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "exim.conf")
	text = bytes.ReplaceAll(text, []byte("malware = *"), []byte("condition = no")) // not every Exim build supports it
	if err := os.WriteFile(path, text, 0o644); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"primary_hostname", "acl_smtp_rcpt", "tls_certificate", "message_size_limit", "daemon_smtp_ports", "tls_on_connect_ports"} {
		out, err := exec.CommandContext(t.Context(), exim, "-C", path, "-bP", name).CombinedOutput()
		if err != nil {
			t.Fatalf("exim -bP failed: %s: %v", out, err)
		}
		_, want, _ := strings.Cut(strings.TrimSpace(string(out)), " = ")
		if o, _ := findOption(f.Main, name); o.Value != want {
			t.Errorf("option %s = %q, but exim -bP prints %q", name, o.Value, want)
		}
	}
}

func TestExpansionsCompileToExpressions(t *testing.T) {
	c := &conversion{file: &configFile{}, knownVars: nil}
	for text, want := range map[string]string{
		`$local_part@$domain`:                   `rcpt.address`,
		`\N^a\d$\N`:                             `r"^a\d$"`,
		`a\$b`:                                  `"a$b"`,
		`${lc:$domain}x`:                        `rcpt.domain.lowerAscii() + "x"`,
		`${if eq{$domain}{a.example}{yes}{no}}`: `rcpt.domain == "a.example" ? "yes" : "no"`,
		`${if and{{def:authenticated_id}{!eq{$domain}{x}}}{1}}`:                 `client.login != "" && rcpt.domain != "x" ? "1" : ""`,
		`${if match{$local_part}{^(.*)-list}{$1}{no}}`:                          `rcpt.local.lowerAscii().matches("^(.*)-list") ? rcpt.local.lowerAscii().replaceMatches("(?s)^.*?(?:^(.*)-list).*$", "$1") : "no"`,
		`${sg{$domain}{[.]example\$}{.test}}`:                                   `rcpt.domain.replaceMatches("[.]example$", ".test")`,
		`${extract{2}{:}{$sender_helo_name}}`:                                   `(client.helo + "::").split(":")[1]`,
		`${env{HOME}}`:                                                          `env.HOME`,
		`${if inlist{$domain}{a : b}{1}}`:                                       `rcpt.domain in ["a", "b"] ? "1" : ""`,
		`${if >{$message_size}{10K}{big}}`:                                      `message.size > 10 * 1024 ? "big" : ""`,
		`${if eq{${lookup dnsdb{mxh=$domain}}${lookup dnsdb{a=$domain}}}{}{x}}`: `!dns.takes_mail(rcpt.domain) ? "x" : ""`,
	} {
		got, err := c.defaultScope().compileString(text)
		if err != nil || got.Text != want {
			t.Errorf("compileString(%s) = %s, %v; want %s", text, got.Text, err, want)
		}
	}
	for _, text := range []string{`${run{/bin/true}}`, `${perl{f}}`, `$spam_bar`, `${if eq{a}`, `${lookup mysql{select 1}}`, `${if match{$domain}{(?=x)}{1}}`} {
		if got, err := c.defaultScope().compileString(text); err == nil {
			t.Errorf("compileString(%s) = %s, want an error", text, got.Text)
		}
	}
}

func TestSyntaxErrorsIncludeTheLocation(t *testing.T) {
	path := filepath.Join(t.TempDir(), "exim.conf")
	for text, want := range map[string]string{
		"begin acl\naccept\n":           ":2: cannot parse \"accept\" in the acl section",
		".endif\n":                      ":1: .endif without a matching .ifdef",
		"begin routers\ndriver = x\n":   ":2: ",
		".include /there/is/no/such.cf": "/there/is/no/such.cf",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Convert(Source{Path: path}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Convert(%q) = %v, want an error containing %q", text, err, want)
		}
	}
}

// An appendfile transport with a file option, like Debian's mail_spool, becomes an mbox transport with the
// same path.
func TestAppendfileBecomesMbox(t *testing.T) {
	path := filepath.Join(t.TempDir(), "exim.conf")
	text := "begin routers\nlocal:\n  driver = accept\n  check_local_user\n  transport = spool\nbegin transports\nspool:\n  driver = appendfile\n  file = /var/mail/$local_part\n"
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	r, err := Convert(Source{Path: path})
	if err != nil {
		t.Fatal(err)
	}
	if text := r.Format("", ""); !strings.Contains(text, `mbox: {path: '"/var/mail/" + rcpt.local.lowerAscii()'}`) {
		t.Errorf("the generated configuration has no mbox transport for /var/mail:\n%s", text)
	}
}

// The debconf answers are ignored for the configuration type "none", and exim4.conf overrides all other files.
func TestDebianConfigurationPrecedence(t *testing.T) {
	dir := t.TempDir()
	for _, step := range [][3]string{
		{"exim4.conf.template", ".ifdef DCsmarthost\nprimary_hostname = DCsmarthost\n.else\nprimary_hostname = parts.example\n.endif\n", ""},
		{"update-exim4.conf.conf", "dc_eximconfig_configtype='smarthost'\ndc_smarthost='isp.example'\n", "isp.example"},
		{"update-exim4.conf.conf", "dc_eximconfig_configtype='none'\ndc_smarthost='isp.example'\n", "parts.example"},
		{"exim4.conf", "primary_hostname = own.example\n", "own.example"},
	} {
		if err := os.WriteFile(filepath.Join(dir, step[0]), []byte(step[1]), 0o600); err != nil {
			t.Fatal(err)
		}
		if step[2] == "" {
			continue
		}
		r, err := Convert(Source{Path: filepath.Join(dir, "update-exim4.conf.conf")})
		if err != nil || r.Sections.Get("hostname") != step[2] {
			t.Errorf("want hostname %s, but Convert() = %v, %v", step[2], r, err)
		}
	}
}
