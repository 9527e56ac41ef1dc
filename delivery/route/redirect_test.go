package route

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"quorumta/delivery/route/aliases"
	"quorumta/mail"
	"quorumta/policy"
)

func environment(t *testing.T) *policy.Env {
	t.Helper()
	env, err := policy.NewEnv(nil, map[string][]string{"ours": {"corp.example"}})
	if err != nil {
		t.Fatal(err)
	}
	return env
}

func text(t *testing.T, expr string) *policy.Text {
	t.Helper()
	compiled, err := environment(t).Text(expr)
	if err != nil {
		t.Fatal(err)
	}
	return compiled
}

func condition(t *testing.T, expr string) *policy.Condition {
	t.Helper()
	c, err := environment(t).Condition(expr)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// formatDecision is like describe, and adds the transport, reply text and expansion.
func formatDecision(d Decision) string {
	if d.Kind != Expand {
		out := describe(d)
		if d.Kind == Deliver && d.Target.Transport != "smtp" {
			out += d.Target.Transport
		}
		if d.Reply.Text != "" {
			out += " " + d.Reply.Text
		}
		return out
	}
	var into []string
	for _, c := range d.Children {
		s := c.Address.String()
		if c.Item != "" {
			s += "=" + c.Item
		}
		if c.Self {
			s += " itself"
		}
		into = append(into, s)
	}
	return d.Router + " into " + strings.Join(into, ", ")
}

func TestRedirectExpandsAliasFiles(t *testing.T) {
	dir := t.TempDir()
	file := func(name, content string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(strings.ReplaceAll(content, "DIR", dir)), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	file("list", "a@far.example\n# nobody\nb\n")
	first := file("first", "only: x@far.example\n")
	file("aliases", `root: admin
sales: "Sales, Team" <s1@far.example>, s2
Mixed.Case@corp.example: m
user+special: sp
user: u
@corp.example: catch-all
@other.example: @corp.example
gone: :fail: 550 5.7.1 She has left, ask info@corp.example
later: :defer: tomorrow
odd: :fail: 451 4.4.4 not a class for this
nobody: :blackhole:
unknown: :unknown:
some: :blackhole:, u
all: :include:DIR/list, c@far.example
script: "|/bin/filter -x, y", /var/spool/box
broken: a b@
nolist: :include:DIR/none
self: self, other
noreply: "/dev/null"
both: /dev/null, u
`)
	path := filepath.Join(dir, "aliases")
	r := Router{
		Name: "aliases", If: condition(t, `rcpt.domain in lists.ours || rcpt.domain == "other.example"`),
		Affix:    Affix{Suffixes: []string{"+*", "-list"}, SuffixOptional: true},
		Redirect: &Redirect{Files: []string{first, path}, Commands: "pipe", Paths: "boxes"},
	}
	files := &aliases.Files{Now: time.Now}
	table, err := New(Options{
		Hostname: "relay.corp.example", Resolver: world(), Files: files,
		Routers: []Router{r, {Name: "local", Accept: "lmtp"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	const source = "aliases"
	for rcpt, want := range map[string]string{
		"root@corp.example":                "aliases into admin@corp.example",
		"ROOT@corp.example":                "aliases into admin@corp.example",
		"only@corp.example":                "aliases into x@far.example",
		"sales@corp.example":               "aliases into s1@far.example, s2@corp.example",
		"mixed.case@corp.example":          "aliases into m@corp.example",
		"user@corp.example":                "aliases into u@corp.example",
		"user+box@corp.example":            "aliases into u@corp.example",
		"user+special@corp.example":        "aliases into sp@corp.example",
		"user-list@corp.example":           "aliases into u@corp.example",
		"else@corp.example":                "aliases into catch-all@corp.example",
		"else+x@other.example":             "aliases into else+x@corp.example",
		"gone@corp.example":                "aliases fail 550 5.7.1 She has left, ask info@corp.example",
		"later@corp.example":               "aliases defer 451 4.3.0 tomorrow",
		"odd@corp.example":                 "aliases fail 550 5.1.1 not a class for this",
		"nobody@corp.example":              "aliases into ",
		"some@corp.example":                "aliases into ",
		"noreply@corp.example":             "aliases into ",
		"both@corp.example":                "aliases into u@corp.example",
		`"root@corp.example"@corp.example`: "aliases into catch-all@corp.example",
		"unknown@corp.example":             "local lmtp",
		"all@corp.example":                 "aliases into a@far.example, b@corp.example, c@far.example",
		"script@corp.example":              "aliases into script@corp.example=|/bin/filter -x, y, script@corp.example=/var/spool/box",
		"broken@corp.example":              `aliases defer 451 4.3.5 router aliases, DIR/aliases:16: "a b@": not a mail address: `,
		"nolist@corp.example":              "aliases defer 451 4.3.5 router aliases, DIR/aliases:17: stat DIR/none: no such file or directory",
		"self@corp.example":                "aliases into self@corp.example, other@corp.example",
		"x@far.example":                    "local lmtp",
	} {
		got := strings.ReplaceAll(formatDecision(table.Route(t.Context(), Request{Input: facts(rcpt)})), dir, "DIR")
		if got != want && !(strings.HasSuffix(want, ": ") && strings.HasPrefix(got, want)) {
			t.Errorf("%s:\n got %s\nwant %s", rcpt, got, want)
		}
	}
	// A missing file defers the mail.
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	if got := formatDecision(table.Route(t.Context(), Request{Input: facts("root@corp.example")})); !strings.HasPrefix(got, "aliases defer 451 4.3.5") {
		t.Errorf("router %s without its file: got %s, want defer 451 4.3.5", source, got)
	}
}

func TestRedirectExpandsDataExpression(t *testing.T) {
	for expr, want := range map[string]string{
		`"archive@corp.example, " + rcpt.local + "@new.example"`: "r into archive@corp.example, info@new.example",
		`"plain"`:                    "r into plain@q.example",
		`"\\plain"`:                  "r into plain@old.example",
		`"/dev/null"`:                "r into ",
		`""`:                         "next lmtp",
		`":unknown:"`:                "next lmtp",
		`"|cmd"`:                     "r defer 451 4.3.5 router r, data: commands are not allowed",
		`"/file"`:                    "r defer 451 4.3.5 router r, data: files are not allowed",
		`rcpt.domain.split(".")[9]`:  "r defer 451 4.3.5",
		`rcpt.suffix + "@x.example"`: "r into +a@x.example",
	} {
		r := Router{
			Name: "r", Affix: Affix{Suffixes: []string{"+*"}}, Redirect: &Redirect{Data: text(t, expr), Qualify: "q.example"},
		}
		d := table(t, r, Router{Name: "next", Accept: "lmtp"}).Route(t.Context(), Request{Input: facts("info+a@old.example")})
		if got := formatDecision(d); got != want && !(strings.HasSuffix(want, "4.3.5") && strings.HasPrefix(got, want)) {
			t.Errorf("%s: got %s; want %s", expr, got, want)
		}
	}
}

func TestRedirectByKey(t *testing.T) {
	path := filepath.Join(t.TempDir(), "map")
	if err := os.WriteFile(path, []byte("corp.example/robot: r@far.example\ninfo: wrong\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	r := Router{Name: "r", Redirect: &Redirect{Files: []string{path}, Key: text(t, `rcpt.domain + "/" + client.login`)}}
	all := table(t, r, Router{Name: "next", Accept: "lmtp"})
	for rcpt, want := range map[string]string{"info@corp.example": "r into r@far.example", "info@far.example": "next lmtp"} {
		if got := formatDecision(all.Route(t.Context(), Request{Input: facts(rcpt)})); got != want {
			t.Errorf("Route(%s) = %s, want %s", rcpt, got, want)
		}
	}
}

// Routing continues for the recipient, and skips the router that made the copy.
func TestUnseenRedirectAddsCopyOnce(t *testing.T) {
	all := table(t,
		Router{Name: "journal", If: condition(t, `rcpt.domain in lists.ours`), Redirect: &Redirect{Data: text(t, `"journal@archive.example"`), Unseen: true}},
		Router{Name: "none", Redirect: &Redirect{Data: text(t, `":blackhole:"`), Unseen: true}},
		Router{Name: "local", Accept: "lmtp"})
	if got := formatDecision(all.Route(t.Context(), Request{Input: facts("x@corp.example")})); got !=
		"journal into journal@archive.example, x@corp.example itself" {
		t.Errorf("Route() = %s, want the journal address and the recipient itself", got)
	}
	self := []Ancestor{{Address: mail.Address{Local: "X", Domain: "corp.example"}, Router: "journal"}}
	if got := formatDecision(all.Route(t.Context(), Request{Input: facts("x@corp.example"), Ancestors: self})); got != "local lmtp" {
		t.Errorf("Route() of the recipient itself = %s, want local lmtp", got)
	}
	if got := formatDecision(all.Route(t.Context(), Request{Input: facts("y@corp.example"), Ancestors: self})); got !=
		"journal into journal@archive.example, y@corp.example itself" {
		t.Errorf("Route() of another address = %s, want another copy", got)
	}
}

func TestUnseenRouterDeliversInAdditionToLaterRouters(t *testing.T) {
	all := table(t,
		Router{Name: "vault", If: condition(t, `rcpt.domain in lists.ours`), Accept: "files", Flow: Flow{Unseen: true}},
		Router{Name: "local", Accept: "lmtp"})
	d := all.Route(t.Context(), Request{Input: facts("x@corp.example")})
	if len(d.Children) != 2 || d.Children[0].Item == "" || !d.Children[1].Self {
		t.Fatalf("Route() = %+v, want an expansion into an item and the recipient itself", d)
	}
	by := []Ancestor{{Address: d.Children[0].Address, Router: d.Router}}
	if got := formatDecision(all.Route(t.Context(), Request{Input: facts("x@corp.example"), Item: d.Children[0].Item, Ancestors: by})); got != "vault files" {
		t.Errorf("Route() of the item = %s, want vault files", got)
	}
	if got := formatDecision(all.Route(t.Context(), Request{Input: facts("x@corp.example"), Ancestors: by})); got != "local lmtp" {
		t.Errorf("Route() of the recipient itself = %s, want local lmtp", got)
	}
}

func TestFlowOptionsControlRouterOrder(t *testing.T) {
	decline := &Redirect{Data: text(t, `""`)}
	all := table(t,
		Router{Name: "skipped", If: condition(t, "false"), Redirect: decline, Flow: Flow{Last: true}},
		Router{Name: "alias", If: condition(t, `rcpt.local == "a"`), Redirect: &Redirect{Data: text(t, `"b@corp.example"`)}, Flow: Flow{Redirect: "after"}},
		Router{Name: "last", If: condition(t, `rcpt.local == "n" || rcpt.local == "b"`), Redirect: decline, Flow: Flow{Last: true}},
		Router{Name: "after", Accept: "lmtp"})
	for local, want := range map[string]string{
		"n": "last fail 550 5.1.1 no such address: router last has no entry for it",
		"b": "last fail 550 5.1.1 no such address: router last has no entry for it", "z": "after lmtp", "a": "alias into b@corp.example",
	} {
		if got := formatDecision(all.Route(t.Context(), Request{Input: facts(local + "@corp.example")})); got != want {
			t.Errorf("Route(%s) = %s, want %s", local, got, want)
		}
	}
	child := Request{
		Input: facts("b@corp.example"), Ancestors: []Ancestor{{Address: mail.Address{Local: "a", Domain: "corp.example"}, Router: "alias"}}, Explain: true,
	}
	d := all.Route(t.Context(), child)
	if got := formatDecision(d); got != "after lmtp" || len(d.Steps) != 1 {
		t.Errorf("Route() after a redirect = %s with steps %v, want after lmtp in one step", got, d.Steps)
	}
	deep := child
	for range 40 {
		deep.Ancestors = append(deep.Ancestors, Ancestor{Router: "alias"})
	}
	if got := describe(all.Route(t.Context(), deep)); got != "alias defer 451 4.4.6" {
		t.Errorf("Route() with 41 ancestors = %s, want alias defer 451 4.4.6", got)
	}
}

func TestExplainRecordsEachRouterStep(t *testing.T) {
	all := table(t,
		Router{Name: "inside", If: condition(t, `rcpt.domain in lists.ours`), Accept: "lmtp"},
		Router{Name: "owners", Affix: Affix{Prefixes: []string{"owner-"}}, Accept: "lmtp"},
		Router{Name: "old", Redirect: &Redirect{Data: text(t, `""`)}},
		Router{Name: "partner", Hosts: [][]string{{"nowhere.example"}}, HostOptions: HostOptions{NotFound: ActionPass}},
		Router{Name: "internet", MX: true})
	d := all.Route(t.Context(), Request{Input: facts("x@null.example"), Explain: true})
	var got []string
	for _, s := range d.Steps {
		got = append(got, fmt.Sprintf("%s %s: %s", s.Router, s.Verdict, s.Reason))
	}
	want := []string{
		"inside skipped: if: rcpt.domain in lists.ours is false",
		"owners skipped: the local-part has none of the prefixes or suffixes",
		"old declined: no entry for this address",
		"partner passed: no host of router partner exists; fix its configuration",
		"internet failed: domain null.example does not accept mail (null MX)",
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got steps\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	if d := all.Route(t.Context(), Request{Input: facts("x@null.example")}); d.Steps != nil {
		t.Error("Route() recorded steps without Explain")
	}
}

func TestCommandsAndFilesUseTheirTransports(t *testing.T) {
	all := table(t,
		Router{Name: "aliases", Redirect: &Redirect{Data: text(t, `"|cat"`), Commands: "pipe", Paths: "boxes"}},
		Router{Name: "strict", Redirect: &Redirect{Data: text(t, `"x"`)}})
	by := func(router string) []Ancestor { return []Ancestor{{Router: router}} }
	for _, test := range []struct {
		router, item, want, data string
	}{
		{"aliases", "|cat -u", "aliases pipe", "cat -u"},
		{"aliases", "/var/box", "aliases boxes", "/var/box"},
		{"strict", "/dev/null", "strict into ", ""},
		{"strict", "|cat", " defer 451 4.3.5", ""},
		{"gone", "|cat", " defer 451 4.3.5", ""},
	} {
		d := all.Route(t.Context(), Request{Input: facts("x@corp.example"), Item: test.item, Ancestors: by(test.router)})
		if got := formatDecision(d); !strings.HasPrefix(got, test.want) || d.Handling.Data != test.data {
			t.Errorf("case %+v: got %s with data %q", test, got, d.Handling.Data)
		}
	}
}

func TestRouterSetsHandling(t *testing.T) {
	owner := mail.Address{Local: "owner-info", Domain: "corp.example"}
	r := Router{
		Name: "r", Accept: "lmtp", Affix: Affix{Suffixes: []string{"+*"}, SuffixOptional: true},
		Recipient: RecipientSettings{
			ErrorsTo: text(t, `"owner-" + rcpt.local + "@" + rcpt.domain`),
			Add:      []*policy.Text{text(t, `"X-Box: " + rcpt.suffix`), text(t, `rcpt.local == "z" ? "X-Z: 1" : ""`)},
			Remove:   []string{"X-*"}, Data: text(t, `rcpt.local`),
		},
	}
	all := table(t, r)
	d := all.Route(t.Context(), Request{Input: facts("info+a@corp.example")})
	want := mail.Handling{ErrorsTo: &owner, Add: []string{"X-Box: +a"}, Remove: []string{"X-*"}, Data: "info"}
	if !reflect.DeepEqual(d.Handling, want) {
		t.Errorf("Handling = %+v, want %+v", d.Handling, want)
	}
	if seen := all.VariablesFor("r", facts("info+a@corp.example")); seen.Rcpt.Local != "info" || seen.Suffix != "+a" {
		t.Errorf("VariablesFor() = %+v, want local part info and suffix +a", seen)
	}
	if f := facts("a@b.example"); all.VariablesFor("none", f) != f {
		t.Error("VariablesFor() for an unknown router changed the variables")
	}
	for name, actions := range map[string]RecipientSettings{
		"errors_to: \"no\" is not":     {ErrorsTo: text(t, `"no"`)},
		"more than one line":           {Add: []*policy.Text{text(t, `"X: a\r\nBcc: b"`)}},
		`expected "Name: value"`:       {Add: []*policy.Text{text(t, `"X Y: a"`)}},
		"address_data":                 {Data: text(t, `rcpt.domain.split(".")[9]`)},
		"headers_add: cannot evaluate": {Add: []*policy.Text{text(t, `rcpt.domain.split(".")[9]`)}},
		"errors_to: cannot evaluate":   {ErrorsTo: text(t, `rcpt.domain.split(".")[9]`)},
	} {
		d := table(t, Router{Name: "r", Accept: "lmtp", Recipient: actions}).Route(t.Context(), Request{Input: facts("a@b.example")})
		if d.Kind != Defer || d.Reply.Enhanced != "4.3.5" || !strings.Contains(d.Reply.Text, name) {
			t.Errorf("want a 4.3.5 deferral containing %s, got %+v", name, d)
		}
	}
	if d := table(t, Router{Name: "r", Accept: "lmtp", Recipient: RecipientSettings{ErrorsTo: text(t, `""`)}}).
		Route(t.Context(), Request{Input: facts("a@b.example")}); d.Handling.ErrorsTo == nil || !d.Handling.ErrorsTo.IsNull() {
		t.Errorf("Handling with an empty errors_to = %+v, want the null address", d.Handling)
	}
}

func TestAffixesAreStripped(t *testing.T) {
	a := Affix{Prefixes: []string{"real-", "*="}, Suffixes: []string{"-request", "+*", "--*"}, PrefixOptional: true, SuffixOptional: true}
	for local, want := range map[string]string{
		"joe": "|joe|", "joe+x+y": "|joe|+x+y", "joe-request": "|joe|-request", "JOE-Request": "|JOE|-Request", "real-joe": "real-|joe|",
		"list=joe--x": "list=|joe|--x", "a=b=joe": "a=b=|joe|", "a=b=": "a=|b=|", "+x": "|+x|",
		"real-": "|real-|", "-request": "|-request|", "=": "|=|", "a=": "|a=|", "ä+x": "|ä|+x",
	} {
		f, ok := a.strip(facts(local + "@x.example"))
		if got := f.Prefix + "|" + f.Rcpt.Local + "|" + f.Suffix; !ok || got != want {
			t.Errorf("%s: got %s, %v; want %s", local, got, ok, want)
		}
	}
	a.SuffixOptional = false
	if _, ok := a.strip(facts("joe@x.example")); ok {
		t.Error("strip() matched an address without the required suffix")
	}
}
