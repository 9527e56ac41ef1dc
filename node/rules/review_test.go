package rules

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/internal/config"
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
	_, advise := ReviewTables(f, opened(t, f))
	advice := advise()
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
		{web, "\u200eann:secret", ""}, // the web UI ignores invisible characters in a name
	} {
		advice := adviceFor(t, c.settings, c.line)
		got := strings.Join(advice, "\n")
		isRight := len(advice) == 1 && strings.HasPrefix(got, "t:2: ") && strings.Contains(got, c.want)
		if (c.want == "" && got != "") || (c.want != "" && !isRight) || strings.Contains(got, "secret") || strings.Contains(got, "ann”") {
			t.Errorf("%s\nwith %q: got %q, want %s", c.settings, c.line, got, cmp.Or(c.want, "no advice"))
		}
	}
}

func TestAdviceOnAliasesThatTakeForeignMail(t *testing.T) {
	const (
		aliases = "{name: a, redirect: {files: [t]}}"
		out     = "{name: out, mx: {}}"
		ours    = `rcpt.domain in ["corp.example"]`
	)
	for _, c := range []struct {
		routers, line string
		warns         bool
	}{
		{routers: aliases + "," + out, warns: true},
		{routers: "{name: a, redirect: {lookups: [t]}}," + out, warns: true},
		{routers: "{name: a, if: '!sender.domain.endsWith(\"x\")', redirect: {files: [t]}}," + out, warns: true},
		{routers: "{name: in, if: '" + ours + "', hosts: [in.example]}," + aliases + "," + out, warns: true},
		{routers: `{name: routes, hosts: ["${lookups.p.find(rcpt)}"]},` + aliases + "," + out, warns: true},
		{routers: aliases + "," + out, line: "corp.example anything\neve@corp.example eve@x.example\n@corp.example desk"},
		{routers: "{name: a, if: '" + ours + "', redirect: {files: [t]}}," + out},
		{routers: "{name: a, if: rcpt.domain in hostnames, redirect: {files: [t]}}," + out},
		{routers: "{name: a, redirect: {files: [t], key: rcpt.local}}," + out},
		{routers: "{name: first, if: '!(" + ours + ")', mx: {}}," + aliases + "," + out},
		{routers: aliases + ",{name: in, if: '" + ours + "', hosts: [in.example]}"},
	} {
		settings := "lookups: [{name: t, file: t}, {name: p, pairs: a.example=b.example}]\nrouters: [" + c.routers + "]"
		got := adviceFor(t, settings, cmp.Or(c.line, "info ann@x.example\nsales ben@x.example"))
		if warns := len(got) == 1 && strings.HasPrefix(got[0], "t:2: ") && strings.Contains(got[0], "info@customer.example"); warns != c.warns || (!warns && len(got) > 0) {
			t.Errorf("routers %s: got %q, want a warning: %t", c.routers, got, c.warns)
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

func TestAdviceIsLimitedToTheFirstLines(t *testing.T) {
	var lines strings.Builder
	for i := range 500 {
		lines.WriteString("\u200e" + strings.Repeat("a", i+1) + ": ann\n")
	}
	got := adviceFor(t, "routers: [{name: a, redirect: {files: [t]}}]", lines.String())
	if len(got) != 10 || !strings.HasPrefix(got[9], "t:11: ") || !strings.Contains(got[9], "later entries") {
		t.Errorf("got %q, want warnings about lines 2 to 11, and a note about the rest", got)
	}
}

func TestReviewReadsNoLoadedTableAgain(t *testing.T) {
	f := reviewed(t, "lookups: [{name: t, file: t}]\npolicy: {rcpt: [{name: r, verdict: lookups.t.find(sender)}]}", "\u200ea.example REJCT\n\u200eb.example REJECT")
	o := opened(t, f)
	o.Discard()
	if err := os.Remove(f.Lookups[0].File); err != nil {
		t.Fatal(err)
	}
	warnings, advise := ReviewTables(f, o)
	if advice := advise(); len(warnings) != 1 || len(advice) != 1 || !strings.Contains(advice[0], "t:3: ") {
		t.Errorf("got %q and %q, want one warning for each line", warnings, advice)
	}
}
