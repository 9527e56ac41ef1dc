package aliases

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"
)

// show formats items for comparison.
func show(items []Item) string {
	var out []string
	for _, i := range items {
		switch i.Kind {
		case Address:
			switch {
			case i.Address.Local == "":
				out = append(out, "@"+i.Address.Domain)
			case i.UseRecipientDomain:
				out = append(out, i.Address.Local+"@here")
			case i.Address.Domain == "":
				out = append(out, i.Address.Local+"@?")
			default:
				out = append(out, i.Address.String())
			}
		case Command:
			out = append(out, "|"+i.Text)
		case File:
			out = append(out, "file "+i.Text)
		case Include:
			out = append(out, "include "+i.Text)
		case Fail:
			out = append(out, "fail "+i.Text)
		case Defer:
			out = append(out, "defer "+i.Text)
		case Unknown:
			out = append(out, "unknown")
		case Blackhole:
			out = append(out, "blackhole")
		}
	}
	return strings.Join(out, "; ")
}

func TestParseItems(t *testing.T) {
	for list, want := range map[string]string{
		``:                                    ``,
		` , ,`:                                ``,
		`a`:                                   `a@?`,
		`a, b@Example.ORG,c`:                  `a@?; b@example.org; c@?`,
		"a\n# no\nb # yes? no":                `!"b # yes? no"`,
		`a@x.example b@x.example "c d" e`:     `a@x.example; b@x.example; c d@?; e@?`,
		`John Smith <a b>`:                    `!"John Smith <a b>"`,
		`"a@x.example", "b@X.example"`:        `a@x.example; b@x.example`,
		`"john smith@x.example"`:              `"john smith"@x.example`,
		`"a@x.example, b@x.example"`:          `"a@x.example, b"@x.example`,
		`"@x.example"`:                        `@x.example`,
		"a@x.example\n#b@x.example\r\nc":      `a@x.example; c@?`,
		`"john smith"`:                        `john smith@?`,
		`"john, smith"@x.example, b`:          `"john, smith"@x.example; b@?`,
		`"a\"b"@x.example`:                    `"a\"b"@x.example`,
		`John Smith <js@x.example>`:           `js@x.example`,
		`"Smith, John" <js@x.example>, b`:     `js@x.example; b@?`,
		`js@x.example (John, Smith), b`:       `js@x.example; b@?`,
		`js@x.example (a (nested) comment)`:   `js@x.example`,
		`\root`:                               `root@here`,
		`\root@x.example`:                     `root@x.example`,
		`|"/bin/x a, b", c`:                   `|/bin/x a, b; c@?`,
		`|"/bin/x" -a "b c"`:                  `|"/bin/x" -a "b c"`,
		`@other.example`:                      `@other.example`,
		`x@[192.0.2.1], y@[IPv6:2001:db8::1]`: `x@[192.0.2.1]; y@[ipv6:2001:db8::1]`,
		`|/bin/cat`:                           `|/bin/cat`,
		`| /bin/cat -u`:                       `|/bin/cat -u`,
		`"|/bin/cat a, b", c`:                 `|/bin/cat a, b; c@?`,
		`"|/bin/sh -c \"echo x\""`:            `|/bin/sh -c "echo x"`,
		`|/bin/sh -c "a, b", c`:               `|/bin/sh -c "a, b"; c@?`,
		`/var/mail/x, b`:                      `file /var/mail/x; b@?`,
		`"/var/mail/with space"`:              `file /var/mail/with space`,
		`/G=x/S=y@x400.example`:               `/G=x/S=y@x400.example`,
		`:include:/etc/list, a`:               `include /etc/list; a@?`,
		`":include:/etc/my list"`:             `include /etc/my list`,
		`:include:"/etc/my list"`:             `include /etc/my list`,
		`:Include: /etc/list`:                 `include /etc/list`,
		`:include:list`:                       `!expected an absolute path`,
		`:fail: gone, ask bob@x.example`:      `fail gone, ask bob@x.example`,
		`a, :fail: gone`:                      `fail gone`,
		`":fail: gone"`:                       `fail gone`,
		`:defer:`:                             `defer `,
		`:unknown:`:                           `unknown`,
		`:blackhole:`:                         `blackhole`,
		`:blackhole:, a`:                      `blackhole`,
		`a, :blackhole:, b`:                   `blackhole`,
		`a, :unknown:, b`:                     `a@?; b@?`,
		`:unknown: who?, :unknown:`:           `unknown`,
		`:blackhole: a`:                       `!unexpected text after :blackhole:`,
		`:wrong: x`:                           `!unknown directive`,
		`"a`:                                  `!missing closing quote`,
		`a (b`:                                `!missing closing parenthesis`,
		`a b`:                                 `a@?; b@?`,
		`a b@`:                                `!"a b@"`,
		`a@`:                                  `!"a@"`,
		`a@b@c.example`:                       `!"a@b@c.example"`,
		`|`:                                   `!missing command after |`,
		`<>`:                                  `!expected an address`,
		`ä@münchen.example`:                   `ä@münchen.example`,
	} {
		items, err := Parse(list)
		got := show(items)
		if err != nil {
			got = "!" + err.Error()
		}
		if got != want && !(strings.HasPrefix(want, "!") && err != nil && strings.Contains(err.Error(), want[1:])) {
			t.Errorf("%s: got %s; want %s", list, got, want)
		}
	}
}

// No address next to one in angle brackets is dropped: it is a recipient, or its line is reported.
func TestAddressesNextToAngleBrackets(t *testing.T) {
	const both, reported = "x@one.test; y@one.test", ""
	for list, want := range map[string]string{
		`Ann Lee <x@one.test> y@one.test`:          both,
		`<x@one.test> <y@one.test>`:                both,
		`<x@one.test><y@one.test>`:                 both,
		`x@one.test Ann <y@one.test>`:              both,
		"Ann <x@one.test>\n Bob <y@one.test>":      both,
		`Ann <x@one.test>; Bob <y@one.test>;`:      both,
		`"Ann <x@one.test> y@one.test"`:            both,
		`<x@one.test> (a <z@one.test>) y@one.test`: both,
		`Ann <x@one.test> root`:                    "x@one.test; root@?",
		`x@one.test <x@one.test>`:                  "x@one.test",
		`"y@one.test" <x@one.test>`:                "x@one.test",
		`Ann @ Work <x@one.test> # since May`:      "x@one.test",
		`y@one.test <x@one.test>`:                  reported,
		`y@@one.test Ann <x@one.test>`:             reported,
		`Ann <x@one.test Bob <y@one.test>`:         reported,
		`Ann <x@one.test> |/bin/cat`:               reported,
		`/var/mail/ann Ann <x@one.test>`:           reported,
		"Ann <x@one.test> # old\n y@one.test":      reported,
	} {
		table, faults := ParseTable("a: " + list + "\n")
		e, _ := table.Find("a")
		items, _ := Parse(e.Items)
		if got := show(items); got != want || (len(faults) > 0) != (want == reported) {
			t.Errorf("%q: got %q and faults %v, want %q", list, got, faults, want)
		}
	}
}

func TestParseTable(t *testing.T) {
	table, errs := ParseTable(`# comment
  # and one that begins with white space
postmaster: root
Root:	admin,
	# in between

   ops@x.example
"spaced key": a
"colon:key"@X.example : b
@Catch.example  all@x.example
user@münchen.example c
nothing:
nocolon
void: :blackhole:
gone :fail: no more
: empty
root: second
bad: a b@
"open: x
`)
	var got []string
	for _, key := range []string{
		"postmaster", "root", "spaced key", "colon:key@x.example", "@catch.example", "user@xn--mnchen-3ya.example", "nothing", "void", "gone", "bad",
	} {
		if e, ok := table.Find(key); ok {
			got = append(got, fmt.Sprintf("%d %s = %s", e.Line, key, strings.TrimSpace(e.Items)))
		}
	}
	want := `3 postmaster = root
4 root = admin, ops@x.example
8 spaced key = a
9 colon:key@x.example = b
10 @catch.example = all@x.example
11 user@xn--mnchen-3ya.example = c
14 void = :blackhole:
15 gone = :fail: no more
18 bad = a b@`
	if s := strings.Join(got, "\n"); s != want || len(table.index) != 10 {
		t.Errorf("got %d entries\n%s\nwant\n%s", len(table.index), s, want)
	}
	wantFaults := `12: expected an entry of the form name: targets
13: "nocolon": expected an entry of the form name: targets
16: expected an entry of the form name: targets
17: duplicate entry for root; the one on line 4 is used
18: "a b@": not a mail address`
	var reported []string
	for _, f := range errs {
		reported = append(reported, f.String())
	}
	if s := strings.Join(reported, "\n"); !strings.HasPrefix(s, wantFaults) || !strings.HasSuffix(s, `19: "\"open: x": missing closing quote`) {
		t.Errorf("got errors:\n%s\nwant them to start with:\n%s", s, wantFaults)
	}
	if _, errs := ParseTable(" x: y\n"); len(errs) != 1 {
		t.Errorf("errors for a leading continuation line = %v, want 1", errs)
	}
}

// clock is a wall clock that the test sets.
type clock struct{ now time.Time }

// files writes texts to a directory, dated a minute ago, and returns a Files and the directory.
func files(t *testing.T, c *clock, texts map[string]string) (*Files, string) {
	t.Helper()
	dir := t.TempDir()
	for name, text := range texts {
		write(t, c, filepath.Join(dir, name), strings.ReplaceAll(text, "DIR", dir), -time.Minute)
	}
	return &Files{Now: func() time.Time { return c.now }}, dir
}

func write(t *testing.T, c *clock, path, text string, age time.Duration) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(path, c.now.Add(age), c.now.Add(age)); err != nil {
		t.Fatal(err)
	}
}

// It is not reloaded during a write, so that no alias goes missing briefly.
func TestChangedFileIsReloadedOnceStable(t *testing.T) {
	c := &clock{time.Now()}
	f, dir := files(t, c, map[string]string{"aliases": "a: b\n"})
	path := filepath.Join(dir, "aliases")
	expect := func(phase, want string) {
		t.Helper()
		_, e, _, err := f.Lookup(path, "none", "a")
		if err != nil || strings.TrimSpace(e.Items) != want {
			t.Errorf("%s: got %q, %v; want %q", phase, e.Items, err, want)
		}
	}
	expect("at first", "b")
	write(t, c, path, "", 0)
	expect("while it is written", "b")
	write(t, c, path, "a: c\n", 0)
	expect("right after", "b")
	c.now = c.now.Add(2 * time.Second)
	expect("when it rests", "c")
	write(t, c, path, "a: d\n", time.Hour) // modification time in the future
	expect("from the future", "d")
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	if _, _, _, err := f.Lookup(path, "a"); err == nil {
		t.Error("Lookup() in a deleted file succeeded, want an error")
	}
	if _, _, _, err := f.Lookup(dir, "a"); err == nil {
		t.Error("Lookup() in a directory succeeded, want an error")
	}
}

func TestErrorsAreReportedOnce(t *testing.T) {
	c := &clock{time.Now()}
	f, dir := files(t, c, map[string]string{"aliases": "a: b c@\nx\n"})
	reported := 0
	f.OnErrors = func(_ string, errs []LineProblem) { reported += len(errs) }
	for range 3 {
		if _, _, ok, err := f.Lookup(filepath.Join(dir, "aliases"), "a"); !ok || err != nil {
			t.Errorf("Lookup() = %v, %v, want the entry", ok, err)
		}
	}
	if reported != 2 {
		t.Errorf("%d errors were reported, want 2", reported)
	}
}

func TestIncludes(t *testing.T) {
	c := &clock{time.Now()}
	f, dir := files(t, c, map[string]string{
		"list":  "a@x.example\n# comment\nb, c\n:include:DIR/more\n",
		"more":  "d\n",
		"gone":  ":fail: no more\n",
		"loop":  ":include:DIR/loop\n",
		"wrong": "a b@\n",
		"both":  "k: v\n",
		"odd":   "a@x.example\nb@@x.example, c@x.example\nJohn \"Doe <d@x.example>\n\u00a0e@x.example\u00a0\n\"Eve\" <f@x.example>\n",
		"word":  "a@x.example\nb@x.example\n:fial: closed\n",
		"few":   "a@x.example\n" + strings.Repeat("b@\n", 11),
		"page":  "<html>\n<p>not found</p>\nApache Server\n",
	})
	for list, want := range map[string]string{
		"z, :include:DIR/list, y":              "z@?; a@x.example; b@?; c@?; d@?; y@?",
		"z, :include:DIR/gone, y":              "fail no more",
		":include:DIR/loop":                    "!too deeply",
		":include:DIR/wrong":                   "!/wrong:1: not a mail address",
		":include:DIR/none":                    "!no such file",
		":include:DIR/odd":                     "a@x.example; c@x.example; e@x.example; f@x.example",
		":include:DIR/word":                    "!/word:3: unknown directive",
		":include:DIR/few":                     "!/few:2: not a mail address",
		":include:DIR/page":                    "!a web page",
		":include:DIR/more, :include:DIR/more": "d@?; d@?",
	} {
		items, err := Parse(strings.ReplaceAll(list, "DIR", dir))
		if err != nil {
			t.Fatal(err)
		}
		all, err := f.Include(items)
		got := show(all)
		if err != nil {
			got = "!" + err.Error()
		}
		if got != want && !(strings.HasPrefix(want, "!") && err != nil && strings.Contains(err.Error(), want[1:])) {
			t.Errorf("%s: got %s; want %s", list, got, want)
		}
	}
	// The same file can be used as a table and as a list.
	path := filepath.Join(dir, "both")
	if _, _, ok, err := f.Lookup(path, "k"); !ok || err != nil {
		t.Errorf("Lookup() = %v, %v, want the entry", ok, err)
	}
	if _, err := f.Include([]Item{{Kind: Include, Text: path}}); err == nil || !strings.Contains(err.Error(), "both:1:") {
		t.Errorf("Include() of a table = %v, want an error in line 1", err)
	}
	if _, _, ok, err := f.Lookup(path, "k"); !ok || err != nil {
		t.Errorf("Lookup() after Include = %v, %v, want the entry", ok, err)
	}
}

func TestNotesDescribeDifferencesFromPostfixAndExim(t *testing.T) {
	table, _ := ParseTable("a: b\nowner-a: boss\nowner-none: boss\nx: y, :fail: gone\nz: :fail: gone, ask y\nc: d\nowner-c: boss\nq: \":defer: later\"\n")
	for owned, want := range map[bool]string{
		false: "2: bounces for a go to the sender; Postfix and Sendmail, unlike Exim, send them to owner-a (likewise for 1 more). ",
		true:  "4: x: this alias contains :fail: or :defer:",
	} {
		warnings := table.Warnings(owned)
		if len(warnings) == 0 || !strings.HasPrefix(warnings[0].String(), want) || len(warnings) != map[bool]int{false: 2, true: 1}[owned] {
			t.Errorf("Warnings(%v) = %v, want the first to start with %q", owned, warnings, want)
		}
	}
}

func TestLargeFileUsesLittleMemoryAndReloadsInBackground(t *testing.T) {
	const many = 200_000
	c := &clock{time.Now()}
	write200k := func(to string) string {
		var b strings.Builder
		for i := range many {
			fmt.Fprintf(&b, "user%d: box%d@%s.example\n", i, i, to)
		}
		return b.String()
	}
	text := write200k("a")
	f, dir := files(t, c, map[string]string{"aliases": text})
	path := filepath.Join(dir, "aliases")
	heap := func() uint64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	before := heap()
	find := func(want string) {
		t.Helper()
		for _, n := range []int{0, many / 2, many - 1} {
			_, e, ok, err := f.Lookup(path, fmt.Sprintf("user%d", n))
			if w := fmt.Sprintf(" box%d@%s.example", n, want); err != nil || !ok || e.Items != w || e.Line != n+1 {
				t.Errorf("Lookup(user%d) = %+v, %v, want %s", n, e, err, w)
			}
		}
	}
	find("a")
	if grown := heap() - before; grown > 2*uint64(len(text)) {
		t.Errorf("%d bytes of heap are used for a file of %d, want at most twice its size", grown, len(text))
	}
	write(t, c, path, write200k("b"), 2*time.Minute)
	reading := make(chan struct{})
	f.OnErrors = func(string, []LineProblem) { <-reading }
	write(t, c, path, write200k("b")+"odd\n", 3*time.Minute)
	go func() { _, _, _, _ = f.Lookup(path, "user0") }()
	for busy := false; !busy; {
		f.mu.Lock()
		busy = len(f.loads) > 0
		f.mu.Unlock()
	}
	find("a")
	close(reading)
	for busy := true; busy; {
		f.mu.Lock()
		busy = len(f.loads) > 0
		f.mu.Unlock()
	}
	find("b")
}

func TestIncludeEnforcesSizeLimits(t *testing.T) {
	c := &clock{time.Now()}
	f, dir := files(t, c, map[string]string{
		"many": strings.Repeat("a@x.example\n", maxItems+1),
		"half": strings.Repeat("a@x.example\n", maxItems/2+1),
		"tree": strings.Repeat(":include:DIR/leaf\n", 100), "leaf": strings.Repeat(":include:DIR/none\n", 100), "none": "",
	})
	if err := os.Truncate(filepath.Join(dir, "none"), 0); err != nil {
		t.Fatal(err)
	}
	huge := filepath.Join(dir, "huge")
	write(t, c, huge, "", -time.Minute)
	if err := os.Truncate(huge, maxListBytes+1); err != nil { // a sparse file
		t.Fatal(err)
	}
	for list, want := range map[string]string{
		":include:DIR/many": "more than 250000 items", ":include:DIR/half, :include:DIR/half": "more than 250000 items",
		":include:DIR/huge": "larger than", ":include:DIR/tree": "too many",
	} {
		items, err := Parse(strings.ReplaceAll(list, "DIR", dir))
		if err == nil {
			_, err = f.Include(items)
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error containing %q", list, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, s := range []string{`a, "b\"c" <x@y.example> (c), |"d, e"`, ":include:/x\n:fail: y", `"`, `\`, "<[", "a\\"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		items, err := Parse(s)
		for _, i := range items {
			if err != nil || i.Kind == 0 || i.Kind == Address && i.Address.IsNull() {
				t.Errorf("Parse(%q) returned item %+v with error %v, want only valid items", s, i, err)
			}
		}
		ParseTable(s)
	})
}
