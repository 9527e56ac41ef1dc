package table

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/internal/testenv"
)

// compareLookups compares exact lookups with the results of another program.
func compareLookups(t *testing.T, table *File, theirs map[string]string) {
	t.Helper()
	for key, want := range theirs {
		if got := lookupText(t, table, key, false); got != want {
			t.Errorf("%s: the other program returns %q, but Lookup() = %q", key, want, got)
		}
	}
}

// postmap returns Postfix's result for each key in a table of the given type, or "-" if it is not found.
func postmap(t *testing.T, kind, text string, keys ...string) map[string]string {
	t.Helper()
	program := testenv.RequireProgram(t, "postfix", "postmap")
	dir := t.TempDir()
	path := write(t, dir, "table", text)
	write(t, dir, "main.cf", "compatibility_level = 3.6\n")
	if kind == "hash" {
		if out, err := exec.CommandContext(t.Context(), program, "-c", dir, "hash:"+path).CombinedOutput(); err != nil {
			t.Fatalf("postmap: %v\n%s", err, out)
		}
	}
	got := map[string]string{}
	for _, key := range keys {
		out, err := exec.CommandContext(t.Context(), program, "-c", dir, "-q", key, kind+":"+path).Output()
		if got[key] = strings.TrimSuffix(string(out), "\n"); err != nil {
			got[key] = "-"
		}
	}
	return got
}

const keysOfPostfix = `# transport(5), virtual(5), access(5) and sasl_passwd
corp.example        smtp:[mail.corp.example]:2525
 .corp.example and more
.lab.example        :[inner.lab.example]
local.example       :
Upper@Corp.Example  Mixed.Case@far.example
"night shift"@corp.example  night@corp.example
[smart.example]:587 login:pass word # no comment
smart.example:587   other:password
far.example         error:5.1.1 No such # domain

192.0.2             REJECT
twice@corp.example  first
twice@corp.example  second
team@shop.example   ann@corp.example,
    # between
    bob@corp.example
`

func TestKeysMatchPostfix(t *testing.T) {
	table := open(t, keysOfPostfix, Options{})
	squeeze := func(m map[string]string) map[string]string {
		for key, text := range m {
			m[key] = strings.Join(strings.Fields(text), " ")
		}
		return m
	}
	compareLookups(t, table, squeeze(postmap(t, "hash", keysOfPostfix, "corp.example", ".corp.example", ".lab.example", "local.example", "upper@corp.example",
		"UPPER@corp.example", `"night shift"@corp.example`, "[smart.example]:587", "smart.example:587", "far.example", "192.0.2", "twice@corp.example",
		"team@shop.example", "nobody", "#")))
}

const patternsOfPostfix = `# header_checks(5) and others
/^support-([0-9]+)@(corp|lab)\.example$/  tickets+$1@$2.example
/^([^@]+)-owner@/     ${1}x$(1) costs 5$$
!/@/                  no address
if /@far\.example$/
/^postmaster@/        OK
!/^ann@/              REJECT
endif
/^Case@/i             exact
~^a/b@~               slash
/^[[:alnum:]]{9,}@/   long
/a b/                 space
`

// Both regexp and pcre tables are compared.
func TestPatternsMatchPostfix(t *testing.T) {
	table := open(t, patternsOfPostfix, Options{Form: Patterns})
	for _, kind := range []string{"regexp", "pcre"} {
		if kind == "pcre" {
			testenv.RequireProgram(t, "postfix-pcre", "sh", "-c", "postconf -m | grep -qx pcre")
		}
		compareLookups(t, table, postmap(t, kind, patternsOfPostfix, "support-12@lab.example", "SUPPORT-12@corp.example", "list-owner@x.example", "none",
			"postmaster@far.example", "ann@far.example", "bob@far.example", "case@x.example",
			"Case@x.example", "a/b@x.example", "abcdefghij@x.example", "x@a b", "x@y.example"))
	}
}

const netsOfPostfix = `# cidr_table(5): the first counts
127.0.3.20      OK
127.0.0.0/16    REJECT no
127.0.4.0/24    never
2001:db8::/32   six
2001:db8:1::1   never
!10.0.0.0/8     outside
if 10.1.0.0/16
10.1.2.3        inner
endif
10.0.0.0/8      rest
`

// Tables with and without conditions are compared.
func TestNetsMatchPostfix(t *testing.T) {
	plain, _, _ := strings.Cut(netsOfPostfix, "!")
	for _, text := range []string{netsOfPostfix, plain} {
		compareLookups(t, open(t, text, Options{Form: Nets}),
			postmap(t, "cidr", text, "127.0.3.20", "127.0.3.21", "127.0.4.1", "2001:db8:1::1", "192.0.2.1", "10.1.2.3", "10.1.2.4", "10.2.0.1"))
	}
}

const keysOfExim = `# lsearch
postmaster: root
Root:ops@corp.example
plain text
"night shift": night@corp.example
"a:b" : colon
wide   :   spaced
more: one,
  two,
	three
twice: first
twice: second
login:$6$salt$hash
`

func TestKeysMatchExim(t *testing.T) {
	program := testenv.RequireProgram(t, "exim4-daemon-light", "exim4")
	testenv.RequireRoot(t, "Exim reads no configuration of another user's")
	dir := t.TempDir()
	path := write(t, dir, "table", keysOfExim)
	conf := write(t, dir, "exim.conf", fmt.Sprintf("exim_path = %s\nspool_directory = %s\nlog_file_path = %s/%%slog\nkeep_environment =\n", program, dir, dir))
	if err := os.Chmod(filepath.Dir(conf), 0o755); err != nil {
		t.Fatal(err)
	}
	theirs := map[string]string{}
	for _, key := range []string{"postmaster", "root", "ROOT", "plain", "night shift", "a:b", "wide", "more", "twice", "login", "nobody"} {
		out, err := exec.CommandContext(t.Context(), program, "-C", conf, "-be", fmt.Sprintf("${lookup{%s}lsearch{%s}{$value}{-}}", key, path)).CombinedOutput()
		if err != nil {
			t.Fatalf("exim -be: %v\n%s", err, out)
		}
		theirs[key] = strings.TrimSuffix(string(out), "\n")
	}
	compareLookups(t, open(t, keysOfExim, Options{}), theirs)
}
