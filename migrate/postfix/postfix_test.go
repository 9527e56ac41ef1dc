package postfix

import (
	"bytes"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/internal/testenv"
	"quorumta/migrate"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// The generated configuration and the report match the golden files.
func TestConvertMatchesGoldenFiles(t *testing.T) {
	for _, name := range []string{"border", "office"} {
		t.Run(name, func(t *testing.T) {
			dir, err := filepath.Abs(filepath.Join("testdata", name))
			if err != nil {
				t.Fatal(err)
			}
			source := Source{Main: filepath.Join(dir, "main.cf"), Hostname: "machine.example"}
			if master := filepath.Join(dir, "master.cf"); exists(master) {
				source.Master = master
			}
			result, err := Convert(source)
			if err != nil {
				t.Fatal(err)
			}
			result.Explain()
			var report bytes.Buffer
			if err := result.Report.Print(&report); err != nil {
				t.Fatal(err)
			}
			compare := func(file, text string) {
				t.Helper()
				text = strings.ReplaceAll(text, dir, "/etc/postfix")
				path := filepath.Join(dir, file)
				if *update {
					if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
						t.Fatal(err)
					}
				}
				want, err := os.ReadFile(path)
				if err != nil {
					t.Fatal(err)
				}
				if text != string(want) {
					t.Errorf("%s differs from the golden file (run with -update to rewrite it); got:\n%s", file, text)
				}
			}
			compare("quorumta.yaml", result.Format("main.cf", "node: n1\n"))
			compare("report", report.String())
		})
	}
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// TestPostconf checks that parameters expand to the values that postconf prints.
func TestPostconf(t *testing.T) {
	postconf := testenv.RequireProgram(t, "postfix", "postconf")
	for _, name := range []string{"border", "office"} {
		dir := t.TempDir()
		for _, file := range []string{"main.cf", "master.cf"} {
			text, err := os.ReadFile(filepath.Join("testdata", name, file))
			if err != nil && file == "main.cf" {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(dir, file), text, 0o644); err != nil {
				t.Fatal(err)
			}
		}
		p, err := readMain(filepath.Join(dir, "main.cf"), "machine.example")
		if err != nil {
			t.Fatal(err)
		}
		names := append([]string{}, p.order...)
		for name := range parameterDefaults {
			if name != "mynetworks" && name != "forward_path" && name != "alias_maps" &&
				name != "local_recipient_maps" && name != "virtual_alias_maps" && name != "smtpd_relay_restrictions" {
				names = append(names, name)
			}
		}
		out, err := exec.CommandContext(t.Context(), postconf, append([]string{"-x", "-c", dir}, names...)...).Output()
		if err != nil {
			t.Fatal(err)
		}
		theirs := map[string]string{}
		for line := range strings.Lines(string(out)) {
			name, value, _ := strings.Cut(line, " =")
			theirs[name] = strings.TrimSpace(value)
		}
		for _, name := range names {
			want, known := theirs[name]
			if got := strings.Join(strings.Fields(p.value(name)), " "); known && got != strings.Join(strings.Fields(want), " ") {
				t.Errorf("value(%s) = %q, but postconf prints %q", name, got, want)
			}
		}
	}
}

func TestParameterReferencesAreExpanded(t *testing.T) {
	p := &parameters{settings: map[string]setting{"a": {text: "x"}, "b": {text: "${a}y"}, "empty": {}}}
	for text, want := range map[string]string{
		"$a-$b":                   "x-xy",
		"$(a)$$":                  "x$",
		"${a?yes}${empty?no}":     "yes",
		"${a:no}${empty:yes}":     "yes",
		"${a?{1}:{2}}":            "1",
		"${empty?{1}:{2}}":        "2",
		"${{$a} == {x} ? {1}:{}}": "1",
		"${{$a} != {x} ? {1}:{}}": "",
		"${{2} <level {10}?{1}}":  "1",
		"$":                       "$",
		"${a":                     "${a",
	} {
		if got := p.expand(text, 0); got != want {
			t.Errorf("expand(%s) = %q, want %q", text, got, want)
		}
	}
}

func TestSyntaxErrorsIncludeTheLine(t *testing.T) {
	path := filepath.Join(t.TempDir(), "main.cf")
	for text, want := range map[string]string{
		"myhostname = a.example\nrelayhost\n": ":2: cannot parse \"relayhost\"",
		"a b = c\n":                           ":1: ",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Convert(Source{Main: path}); err == nil || !strings.Contains(err.Error(), path+want) {
			t.Errorf("Convert(%q) = %v, want an error containing %q", text, err, path+want)
		}
	}
}

// A milter whose address cannot be parsed is reported as "more open", because mail is accepted without it.
func TestUnparsableMilterIsReported(t *testing.T) {
	path := filepath.Join(t.TempDir(), "main.cf")
	if err := os.WriteFile(path, []byte("smtpd_milters = inet:8893, 127.0.0.1:8891\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	r, err := Convert(Source{Main: path})
	if err != nil {
		t.Fatal(err)
	}
	if len(r.Filters) != 1 || r.Filters[0].Get("milter") != "127.0.0.1:8893" {
		t.Errorf("Filters = %v, want only the milter at 127.0.0.1:8893", r.Filters)
	}
	if r.Report.Count(migrate.MorePermissive) != 1 {
		t.Errorf("Report = %v, want exactly one \"more open\" line", r.Report)
	}
}

// Mail for local accounts is still delivered to /var/mail, where mail(1) reads it.
func TestLocalAccountsKeepTheirMailboxes(t *testing.T) {
	path := filepath.Join(t.TempDir(), "main.cf")
	if err := os.WriteFile(path, []byte("mydestination = mail.corp.example\nalias_maps =\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	r, err := Convert(Source{Main: path})
	if err != nil {
		t.Fatal(err)
	}
	text := r.Format("", "")
	for _, want := range []string{`path: '"/var/mail/" + rcpt.local.lowerAscii()'`, "original_to: ", "accept: accounts"} {
		if !strings.Contains(text, want) {
			t.Errorf("the generated configuration does not contain %s:\n%s", want, text)
		}
	}
}

// An SQL table becomes a lookup with bind parameters. An unquoted placeholder or an unsupported result_format
// is an error.
func TestSQLTablesUseBindParameters(t *testing.T) {
	dir := t.TempDir()
	c := &sourceReader{main: &parameters{settings: map[string]setting{"queue_directory": {text: dir}}}}
	for text, want := range map[string]string{
		"user = u\npassword = p\nhosts = db.example\ndbname = mail\nquery = SELECT a FROM b WHERE l='%u' AND d='%d'": `sql: {driver: mysql, dsn: u:p@tcp(db.example)/mail, query: "SELECT a FROM b WHERE l=? AND d=?", args: [local, domain]}`,
		"user = u\ndbname = mail\ntable = t\nselect_field = a\nwhere_field = k":                                      `sql: {driver: mysql, dsn: u:@unix(/run/mysqld/mysqld.sock)/mail, query: "SELECT a FROM t WHERE k = ?", args: [key]}`,
		"query = SELECT a FROM b WHERE l LIKE '%%@%s'":                                                               `query: "SELECT a FROM b WHERE l LIKE CONCAT('%@', ?)", args: [key]`,
		"query = SELECT a FROM b WHERE l = %s":                                                                       "",
		"result_format = x%u\nquery = SELECT '%s'":                                                                   "",
	} {
		if err := os.WriteFile(filepath.Join(dir, "table.cf"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		c.result = &migrate.Result{}
		table, err := c.databaseTable("mysql", "table.cf")
		if want == "" {
			if err == nil {
				t.Errorf("databaseTable(%s) succeeded, want an error", text)
			}
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		table(exactKey("rcpt.address"), emptyString())
		if text := c.result.Format("", ""); !strings.Contains(text, want) {
			t.Errorf("the generated configuration does not contain %s:\n%s", want, text)
		}
	}
}
