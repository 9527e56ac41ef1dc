package aliases

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"quorumta/internal/testenv"
)

// oddities is an aliases file with unusual syntax that Postfix, Exim and this package all accept.
const oddities = `# comment
postmaster: root
Root: admin@far.example,
# in between
	ops@far.example

    , third@far.example
"spaced key": a@far.example
named: "Smith, John" <js@far.example>, Plain Name <pn@far.example>
commented: c1@far.example (a, comment), c2@far.example
quoted: "john smith"@far.example
escaped: "a\"b"@far.example
semi  :  s@far.example
upper: MixedCase@FAR.example
piped: "|/bin/filter -x, y"
filed: /var/spool/box
whole: "w1@far.example", "w2@FAR.example"
among: a1@far.example, :unknown:, a2@far.example
null: /dev/null
`

func TestTableMatchesPostfix(t *testing.T) {
	postalias := testenv.RequireProgram(t, "postfix", "postalias")
	dir := t.TempDir()
	path := filepath.Join(dir, "aliases")
	for name, text := range map[string]string{path: oddities, filepath.Join(dir, "main.cf"): "compatibility_level = 3.6\n"} {
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	run := func(args ...string) (string, error) {
		out, err := exec.Command(postalias, append([]string{"-c", dir}, args...)...).CombinedOutput()
		return strings.TrimSpace(string(out)), err
	}
	database := "hash:" + path
	if out, err := run(database); err != nil {
		t.Fatalf("postalias: %v\n%s", err, out)
	}
	table, errs := ParseTable(oddities)
	if len(errs) > 0 {
		t.Errorf("ParseTable() errors = %v, want none", errs)
	}
	squeeze := func(s string) string {
		return strings.ReplaceAll(strings.Join(strings.Fields(s), " "), " ,", ",")
	}
	for key, e := range table.All {
		theirs, err := run("-q", key, database)
		if err != nil || squeeze(theirs) != squeeze(e.Items) {
			t.Errorf("%s: Postfix has %q, %v; we have %q", key, theirs, err, e.Items)
		}
	}
	for _, key := range []string{"# comment", "named:", "in between", "\"spaced"} {
		_, ours := table.Find(key)
		if _, err := run("-q", key, database); (err == nil) != ours {
			t.Errorf("%s: Postfix has it: %v; we: %v", key, err == nil, ours)
		}
	}
}

const eximConf = `
exim_path = %[2]s
primary_hostname = them.example
spool_directory = %[1]s
log_file_path = %[1]s/%%slog
qualify_recipient = far.example
allow_utf8_domains
domainlist ours = corp.example
never_users =
begin routers
aliases:
  driver = redirect
  domains = +ours
  data = ${lookup{$local_part}lsearch{%[1]s/aliases}}
  allow_fail
  allow_defer
  file_transport = nowhere
  pipe_transport = nowhere
  user = root
rest:
  driver = accept
  transport = nowhere
begin transports
nowhere:
  driver = appendfile
  file = /dev/null
`

func TestExpansionMatchesExim(t *testing.T) {
	exim := testenv.RequireProgram(t, "exim4-daemon-light", "exim4")
	testenv.RequireRoot(t, "Exim reads no configuration of another user's")
	// In Exim's lsearch an empty line or comment ends an entry. In aliases(5) and here, the entry continues.
	eximOddities := strings.NewReplacer("# in between\n", "", "\n\n", "\n").Replace(oddities)
	dir := t.TempDir()
	conf := filepath.Join(dir, "exim.conf")
	for name, text := range map[string]string{filepath.Join(dir, "aliases"): eximOddities, conf: fmt.Sprintf(eximConf, dir, exim)} {
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	table, _ := ParseTable(eximOddities)
	for key, e := range table.All {
		if strings.Contains(key, " ") {
			continue // not a valid unquoted local part
		}
		out, err := exec.Command(exim, "-C", conf, "-bt", key+"@corp.example").CombinedOutput()
		if err != nil {
			t.Errorf("exim -bt %s failed: %v\n%s", key, err, out)
			continue
		}
		var theirs []string
		for line := range strings.Lines(string(out)) {
			if line[0] == ' ' {
				continue
			}
			name, item, isItem := strings.Cut(strings.TrimSpace(line), " -> ")
			if at := strings.LastIndexByte(name, '@'); isItem {
				name = item
			} else {
				name = name[:at] + strings.ToLower(name[at:])
			}
			theirs = append(theirs, name)
		}
		items, err := Parse(e.Items)
		if err != nil {
			t.Errorf("Parse() of entry %s failed: %v", key, err)
		}
		var ours []string
		for _, i := range items {
			if i.Kind == Address && i.Address.Domain == "" {
				i.Address.Domain = "far.example"
			}
			ours = append(ours, strings.TrimPrefix(show([]Item{i}), "file "))
		}
		slices.Sort(ours)
		slices.Sort(theirs)
		if !slices.Equal(ours, theirs) {
			t.Errorf("%s: Exim has %q; we have %q\n%s", key, theirs, ours, out)
		}
	}
}
