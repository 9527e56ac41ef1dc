package compile

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/toolchain/lint"
)

const reviewBase = `node: n1
hostname: mx.corp.example
postmaster: ops@corp.example
cluster: {members: {n1: "127.0.0.1:7900"}, tls: {ca: x, cert: x, key: x}}
`

// reviewed loads a configuration whose file t has the given lines, after a comment.
func reviewed(t *testing.T, settings, lines string) *config.File {
	t.Helper()
	if !strings.Contains(settings, "routers:") {
		settings += "\nrouters: [{name: out, mx: {}}]"
	}
	return loaded(t, t.TempDir(), map[string]string{"x": "x", "t": "# comment\n" + lines + "\n", "quorumta.yaml": reviewBase + settings + "\n"})
}

// adviceFor returns the advice on a configuration as for reviewed, with paths relative to its directory.
func adviceFor(t *testing.T, settings, lines string) []string {
	t.Helper()
	f := reviewed(t, settings, lines)
	v := newTableReview(f, opened(t, f))
	reported := map[int]bool{}
	for _, x := range v.tableFindings(true) {
		reported[x.Line] = true
	}
	var advice []string
	for _, p := range lint.CheckTables(f, v.analyzer, v) {
		if !reported[p.Line] {
			advice = append(advice, p.String())
		}
	}
	for i := range advice {
		advice[i] = strings.TrimPrefix(advice[i], filepath.Dir(f.Path())+"/")
	}
	return advice
}

func TestAdviceNamesLinesThatCannotWork(t *testing.T) {
	list := func(condition string) string {
		return "lists: {t: {file: t}}\npolicy: {rcpt: [{name: r, if: '" + condition + "', do: reject}]}"
	}
	lookup := func(options, verdict string) string {
		return "lookups: [{name: t, file: t" + options + "}]\npolicy: {rcpt: [{name: r, verdict: '" + verdict + "'}]}"
	}
	rewrite := func(options string) string {
		return "lookups: [{name: t, file: t" + options + "}]\nrewrites: [{name: c, to: lookups.t.find(address)}]"
	}
	hosts := func(condition string) string {
		return "lookups: [{name: t, file: t}]\nrouters: [{name: r, " + condition + `hosts: ["${lookups.t.find(rcpt.domain)}"]}, {name: out, mx: {}}]`
	}
	const (
		ours       = `if: rcpt.domain == "corp.example", `
		aliasFile  = "routers: [{name: a, " + ours + "redirect: {files: [t]}}, {name: out, mx: {}}]"
		aliasTable = "lookups: [{name: t, file: t}]\nrouters: [{name: a, " + ours + "redirect: {lookups: [t]}}, {name: out, mx: {}}]"
		logins     = "lookups: [{name: t, file: t}]\nlogins: [{name: l, password: lookups.t.get(login), plain: true}]"
		web        = "web: {listen: '127.0.0.1:8080', passwords: t, tls: off, roles: {viewer: ['*']}}"
	)
	senders, access := list("sender in lists.t"), lookup("", "lookups.t.find(sender)")
	for _, c := range []struct{ settings, line, want string }{
		{access, "\u200ebad@spam.example REJECT", "U+200E"},
		{access, "\u202abad@spam.example\u202c REJECT", "U+202A"},
		{access, "spam.example\u200f REJECT", "U+200F"},
		{access, "“bad@spam.example” REJECT", "quotation marks"},
		{access, "'bad@spam.example' REJECT", "quotation marks"},
		{access, "o’brien@spam.example REJECT", "quotation marks"},
		{access, "noreply@* REJECT", "write noreply@"},
		{access, "*spam.example REJECT", "form: patterns"},
		{access, "*@*.spam.example REJECT", "*.example.com"},
		{access, "\"bad@spam.example\" REJECT\no'brien@spam.example REJECT\n't.hooft@spam.example REJECT", ""},
		{access, "*@spam.example REJECT\n*.spam.example REJECT\nnoreply@ REJECT\n<> OK\nlocalhost OK\n* DUNNO", ""},
		{access, "می\u200cخواهم@spam.example REJECT \u200fשלום\nbücher.example REJECT", ""},
		{lookup(`, tag: "From:"`, "lookups.t.find(sender)"), "From:\u200ebad@spam.example REJECT", "U+200E"},
		{lookup("", "lookups.t.find(client.ip)"), "192.0.2.* REJECT", "192.0.2,"},
		{lookup("", "lookups.t.find([client.name, client.ip])"), "192.0.2 REJECT\n.spam.example REJECT", ""},
		{lookup("", "lookups.t.get(sender)"), "@spam.example REJECT", "find instead of get"},
		{lookup("", "lookups.t.get(sender)"), "<> REJECT", ""},
		{lookup("", `lookups.t.get(sender.local + "@*")`), "noreply@* REJECT", ""},
		{lookup(", find: [address]", "lookups.t.find(sender)"), ".spam.example REJECT", "find setting"},
		{lookup(", form: patterns", "lookups.t.find(sender)"), "/^a.*@'/ REJECT", ""},

		{senders, "\u200ebad@spam.example", "U+200E"},
		{senders, "  'bad@spam.example'", "quotation marks"},
		{senders, "*@spam.example", "sender.domain"},
		{senders, "@spam.example", "sender.domain"},
		{senders, "spam.example", "sender.domain"},
		{senders, "noreply@*", "sender.local"},
		{senders, "*", "not a wildcard"},
		{senders, "<>\n*.spam.example\nbad@spam.example # why", ""},
		{list("sender.domain in lists.t"), "bad@spam.example", "never tested against a whole address"},
		{list("sender.domain in lists.t"), "*@spam.example\n@junk.example\nother.example", ""},
		{list("sender in lists.t || [sender.domain].exists(d, d in lists.t)"), "@spam.example", ""},
		{"lists: {t: {file: t}, u: {file: t}}\npolicy: {rcpt: [{name: r, if: sender in lists.t || sender.domain in lists.u, do: reject}]}", "a@b.example\nc.example", ""},
		{"lists: {t: {file: t}}\npolicy: {content: [{name: r, if: 'header[\"Subject\"] in lists.t', do: reject}]}", "“Winner”\n***", ""},

		{rewrite(""), "jdoe john.doe@corp.example", "key without @"},
		{rewrite(""), "jdoe@corp.example j@corp.example\u202c", "invisible character"},
		{rewrite(""), "web1 @corp.example\nlocalhost root@corp.example\nold.example @corp.example", ""},
		{rewrite(", find: [address, local]"), "jdoe john.doe@corp.example", ""},

		{hosts(""), "a.example DUNNO", "a single colon"},
		{hosts(""), "a.example REJECT closed", "error:5.7.1"},
		{hosts(""), "a.example smtp [mail.example]", "smtp:["},
		{hosts(""), "ann@a.example [mail.example]", "find(rcpt)"},
		{hosts(""), "a.example :\nb.example relay\nc.example discard:\n.d.example ok.example\n* smtp:", ""},
		{hosts(`if: 'lookups.t.find(rcpt.domain) != "DUNNO"', `), "a.example DUNNO", ""},

		{aliasFile, "\u200einfo: ann", "U+200E"},
		{aliasFile, "*@corp.example: ann", "write @example.com"},
		{aliasFile, "info: \u202aann@corp.example", "U+202A"},
		{aliasFile, "info: Meier, Anna <a@x.example>", `"Meier" becomes a recipient`},
		{aliasFile, "info: Anna Meier a@x.example", `"Meier" becomes a recipient`},
		{aliasFile, "info = a@x.example", `"=" becomes a recipient`},
		{aliasFile, "info: \"Meier, Anna\" <a@x.example>, root, Ben Ott <b@x.example>, o'brien\nann: \\ann ben, \"|run a = b\"", ""},
		{aliasFile, "info: Sales, Anna <a@x.example>\nsales: ben\n@corp.example :fail: Sorry, Not <here>", ""},
		{aliasTable, "info@corp.example Meier, Anna <a@x.example>", `"Meier" becomes a recipient`},
		{aliasTable, "info@corp.example a@x.example <b@x.example>", "display name"},
		{aliasTable, "info@corp.example a@x.example b@x.example, Ann Ott <c@x.example>", ""},
		{aliasTable, "info@corp.example a@x.example; b@x.example", "not semicolons"},
		{aliasTable, "corp.example virtual domain\n@corp.example %1@x.example\nold@corp.example error:5.1.1:550 Gone; sorry", ""},

		{logins, "\u200eann:secret", "U+200E"},
		{logins, "“ann” secret", "quotation marks"},
		{logins, "ann:secret\u200e", "invisible character"},
		{logins, "ann:'secret'\nben@corp.example:sécret*", ""},
		{web, "“ann”:secret", "quotation marks"},
		{web, "\u200eann:$1$salt$0123456789012345678901", ""}, // the web UI ignores invisible characters in a name
	} {
		advice := adviceFor(t, c.settings, c.line)
		got := strings.Join(advice, "\n")
		isRight := len(advice) == 1 && strings.HasPrefix(got, "t:2: ") && strings.Contains(got, c.want)
		if (c.want == "" && got != "") || (c.want != "" && !isRight) || strings.Contains(got, "secret") || strings.Contains(got, "ann”") {
			t.Errorf("%s\nwith %q: got %q, want %s", c.settings, c.line, got, cmp.Or(c.want, "no advice"))
		}
	}
}

func TestAdviceCoversIncludedFiles(t *testing.T) {
	path := filepath.Join(t.TempDir(), "staff")
	if err := os.WriteFile(path, []byte("# Ott, Ben <b@x.example>\nMeier, Anna <a@x.example>\n:include:"+path+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	got := adviceFor(t, "routers: [{name: a, redirect: {files: [t]}}]", "staff: :include:"+path)
	if len(got) != 1 || !strings.HasPrefix(got[0], path+":2: ") {
		t.Errorf("got %q, want one warning about line 2 of the included file", got)
	}
}

func TestReviewReadsNoLoadedTableAgain(t *testing.T) {
	f := reviewed(t, "lookups: [{name: t, file: t}]\npolicy: {rcpt: [{name: r, verdict: lookups.t.find(sender)}]}",
		"\u200ea.example REJCT\n\u200eb.example REJECT")
	o := opened(t, f)
	o.Discard()
	if err := os.Remove(f.Lookups[0].File); err != nil {
		t.Fatal(err)
	}
	if got := strict.Lines(ReviewTables(f, o)); len(got) != 2 || !strings.Contains(got[1], "t:3: ") {
		t.Errorf("got %q, want one finding for each line", got)
	}
}

// Settings that use the file t.
const (
	usesList    = "lists: {t: {file: t}}\npolicy: {rcpt: [{name: r, if: sender in lists.t, do: reject}]}"
	usesNets    = "nets: {t: {file: t}}\npolicy: {rcpt: [{name: r, if: client.ip in nets.t, do: accept}]}"
	usesAccess  = "lookups: [{name: t, file: t}]\npolicy: {rcpt: [{name: r, verdict: lookups.t.find(sender)}]}"
	usesCIDR    = "lookups: [{name: t, file: t, form: nets}]\npolicy: {rcpt: [{name: r, verdict: lookups.t.find(client.ip)}]}"
	usesAliases = "routers: [{name: a, redirect: {files: [t]}}]"
)

func TestOnlyUselessLinesAreDefects(t *testing.T) {
	for _, c := range []struct {
		settings, lines string
		harmful         bool
	}{
		{usesList, "*@spam.example", true},
		{usesList, "@spam.example", true},
		{usesList, "spam.example", true},
		{usesList, "a@b.example\n!c@b.example", true},
		{usesList, "a@b.example c@b.example", true},
		{usesList, "a@b.example since last May", false},
		{usesList, "", false},
		{usesNets, "10.0.0.0/8\n!10.1.2.3", true},
		{usesNets, "10.0.0.0/8\n10.1.2.3/8", true},
		{usesNets, "10.0.0.1 10.0.0.2", true},
		{usesNets, "10.0.0.1 printer.corp.example", false},
		{usesAccess, "a.example OK\na.example REJECT", true},
		{usesAccess, "a.example OK\na.example OK", false},
		{usesAccess, "a.example REJCT", true},
		{usesCIDR, "10.0.0.0/8 OK\n10.1.2.3 REJECT", true},
		{usesCIDR, "10.0.0.0/8 OK\n10.1.2.3 OK", false},
		{usesAliases, "info: ann\ninfo: ben", true},
		{usesAliases, "info: ann\ninfo:  ann", false},
	} {
		got := ReviewTables(reviewed(t, c.settings, c.lines), nil)
		if len(got) != 1 || got[0].IsDefect != c.harmful || !got[0].InTable {
			t.Errorf("%s\nwith %q: got %q, want one finding that is a defect: %t", c.settings, c.lines, got, c.harmful)
		}
	}
}

// However many defects a table has, and wherever they move, exactly the added line is new.
func TestOnlyAnAddedLineHasANewKey(t *testing.T) {
	for settings, format := range map[string]string{
		usesList: "@spam%d.example\n", usesNets: "10.0.%d.1/8\n", usesAccess: "a%d.example REJCT\n",
		usesCIDR: "10.0.%d.0/24 REJECT\n", usesAliases: "a%d: b@x.example; c@x.example\n",
	} {
		lines := map[string]string{usesNets: "10.0.0.0/8\n", usesCIDR: "10.0.0.0/8 OK\n"}[settings]
		old := ""
		for i := range 50 {
			old += fmt.Sprintf(format, i)
		}
		known := map[string]bool{}
		for _, x := range ReviewTables(reviewed(t, settings, lines+old), nil) {
			known[x.Key] = true
		}
		var added []strict.Finding
		for _, x := range ReviewTables(reviewed(t, settings, lines+fmt.Sprintf(format, 99)+old), nil) {
			if !known[x.Key] {
				added = append(added, x)
			}
		}
		if len(known) != 50 || len(added) != 1 || added[0].Line != 2+strings.Count(lines, "\n") {
			t.Errorf("%s\nhas %d findings and then the new ones %q, want 50 and the added line", settings, len(known), added)
		}
	}
}
