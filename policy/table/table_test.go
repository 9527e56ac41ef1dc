package table

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// write creates a file and returns its path.
func write(t testing.TB, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

// open opens a table with the given content.
func open(t testing.TB, text string, o Options) *File {
	t.Helper()
	f, err := Open(write(t, t.TempDir(), "table", text), o)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// lookupText returns the value for a key, "-" if it is not found, or the error.
func lookupText(t testing.TB, table Table, key string, whole bool) string {
	t.Helper()
	a, ok, err := table.Lookup(Query{Key: key, Fallbacks: whole})
	if err != nil {
		return "error: " + err.Error()
	}
	if !ok {
		return "-"
	}
	return a.Text
}

func TestMostSpecificEntryWins(t *testing.T) {
	for name, x := range map[string]struct {
		text string
		o    Options
		want map[string]string
	}{
		"an address": {
			text: "ann@corp.example a\nann+x@corp.example ax\n@corp.example at\ncorp.example domain\n.corp.example below\nroot@ local\n* rest\n",
			want: map[string]string{
				"ann@corp.example": "a", "ANN+y@Corp.Example.": "a", "ann+x@corp.example": "ax", "bob@corp.example": "at",
				"corp.example": "domain", "bob@a.b.corp.example": "below", "a.corp.example": "below", "root@far.example": "local",
				"root+log@far.example": "local", "bob@far.example": "rest", "": "rest", "192.0.2.1": "rest",
			},
		},
		"the null sender": {text: "<> null\n", want: map[string]string{"": "null", "<>": "null", "ann@corp.example": "-"}},
		"an IPv4 address": {
			text: "192.0.2.7 a\n192.0.2 b\n192.0. c\n10 d\n",
			want: map[string]string{"192.0.2.7": "a", "192.0.2.70": "b", "192.0.3.7": "c", "10.1.1.1": "d", "193.0.2.7": "-"},
		},
		"an IPv6 address": {
			text: "2001:DB8:0:0::1 a\n2001:db8:1 b\n2001:db9 c\n",
			want: map[string]string{"2001:db8::1": "a", "2001:db8:1:2::3": "b", "2001:db9::1": "c", "2001:db8::2": "-"},
		},
		"domains in ASCII": {text: "xn--bcher-kva.example a\n@Käse.example b\n", want: map[string]string{"Bücher.example": "a", "x@xn--kse-qla.example": "b"}},
		"names below": {
			text: "corp.example a\nlab.corp.example b\n",
			o:    Options{Subdomains: true}, want: map[string]string{"x.corp.example": "a", "x@y.lab.corp.example": "b", "corp.example": "a", "example": "-"},
		},
		"Exim's stars": {
			text: "*.corp.example: a\n*@far.example: b\n", want: map[string]string{"x.corp.example": "a", "corp.example": "-", "x@far.example": "b"},
		},
		"local-parts": {
			text: "ann a\n", o: Options{BareLocalParts: true},
			want: map[string]string{"ann@corp.example": "a", "ann+x@corp.example": "a", "bob@corp.example": "-"},
		},
		"Sendmail's access": {
			text: "Connect:127.0.3 REJECT\nFrom:pills.test ERROR:5.7.1:550 No pills\nTo:partner.test RELAY\nspam.test REJECT\nfriend.test RELAY\nFrom:known.test RELAY\nGreetPause:127.0.3 1000\n",
			o:    Options{Tag: "from:"},
			want: map[string]string{
				"x@pills.test": "ERROR:5.7.1:550 No pills", "partner.test": "-", "x@spam.test": "REJECT",
				"x@friend.test": "OK", "x@known.test": "OK", "127.0.3.1": "-",
			},
		},
		"a tag of its own": {
			text: "GreetPause:127.0.3 1000\n127.0.4 REJECT\n", o: Options{Tag: "GreetPause:"}, want: map[string]string{"127.0.3.1": "1000", "127.0.4.1": "-"},
		},
	} {
		table := open(t, x.text, x.o)
		for key, want := range x.want {
			if got := lookupText(t, table, key, true); got != want {
				t.Errorf("%s: %q: got %q, want %q", name, key, got, want)
			}
		}
	}
}

func TestEntrySyntax(t *testing.T) {
	table := open(t, "\ufeff# comment\r\n"+
		"plain text # of it\r\n"+
		"colon: text\n"+
		"tight:$6$salt$hash/x\n"+
		"spaced  :  text\n"+
		"hop :[mail.example]:25\n"+
		"default  :\n"+
		"pass:x:1000:Ann Smith\n"+
		"\"night shift\": quoted\n"+
		"\"night shift\"@corp.example  mailbox\n"+
		"long  one,\n   # between\n\n\ttwo\n"+
		"[mail.example]:587 login:password\n"+
		"mail.example:587 other:password\n"+
		"2001:db8::1 REJECT\n"+
		"alone\n"+
		"twice first\ntwice second\n"+
		"last line", Options{})
	for key, want := range map[string]string{
		"plain": "text # of it", "colon": "text", "tight": "$6$salt$hash/x", "spaced": "text", "hop": ":[mail.example]:25", "default": ":",
		"pass": "x:1000:Ann Smith", "night shift": "quoted", `"night shift"@corp.example`: "mailbox", "long": "one, two",
		"[mail.example]:587": "login:password", "mail.example:587": "other:password", "2001:db8:0::1": "REJECT",
		"alone": "", "twice": "first", "last": "line", "# comment": "-", "nobody": "-",
	} {
		if got := lookupText(t, table, key, false); got != want {
			t.Errorf("%q: got %q, want %q", key, got, want)
		}
	}
	a, _, _ := table.Lookup(Query{Key: "x@night shift", Explain: true})
	if a.Line != 0 {
		t.Errorf("Lookup() of a missing key = %+v, want no line", a)
	}
	a, _, _ = table.Lookup(Query{Key: "ALONE", Explain: true})
	if a.Line != 18 || a.Key != "alone" || a.File != table.path {
		t.Errorf("Lookup(ALONE) = %+v, want the key alone on line 18 of the file", a)
	}
	if warnings := table.Warnings().Error(); !strings.Contains(warnings, "table:20: duplicate key twice is ignored: the entry on line 19 takes precedence") {
		t.Errorf("Warnings() = %s, want the duplicate key on line 20", warnings)
	}
}

func TestNets(t *testing.T) {
	table := open(t, "# comment\n127.0.3.20  OK\n127.0.3.0/24 REJECT No, not you\n10.1 ten\n2001:db8::/32 six\n::1 loop\n0.0.0.0/0 rest\n10.1.2.0/24 never\n", Options{Form: Nets})
	for key, want := range map[string]string{
		"127.0.3.20": "OK", "127.0.3.21": "REJECT No, not you", "10.1.2.3": "ten", "2001:db8:1::1": "six", "::1": "loop", "192.0.2.1": "rest",
		"::ffff:127.0.3.20": "OK", "2001:db9::1": "-", "ann@corp.example": "-", "": "-",
	} {
		if got := lookupText(t, table, key, true); got != want {
			t.Errorf("%q: got %q, want %q", key, got, want)
		}
	}
	if warnings := table.Warnings().Error(); !strings.HasSuffix(warnings,
		"table:8: 10.1.2.0/24 never matches because it is contained in 10.1 on line 4: move it above that line") {
		t.Errorf("Warnings() = %s, want the shadowed network on line 8", warnings)
	}
	table = open(t, "if 10.0.0.0/8\n!10.1.0.0/16 other\n10.1.2.0/24 inner\nendif\n", Options{Form: Nets})
	for key, want := range map[string]string{"10.2.0.1": "other", "10.1.2.1": "inner", "10.1.3.1": "-", "11.0.0.1": "-"} {
		if got := lookupText(t, table, key, true); got != want {
			t.Errorf("%q: got %q, want %q", key, got, want)
		}
	}
	set := NetSet{open(t, "10.1.0.0/16  office\n  10.2.0.0/16\n2001:db8::/32\n192.0.2.1\n", Options{Form: Nets, SingleLine: true})}
	for key, want := range map[string]bool{
		"10.1.1.1": true, "10.2.1.1": true, "10.3.1.1": false, "192.0.2.1": true, "::ffff:10.1.1.1": true, "2001:db8::7": true,
	} {
		if got := set.Contains(netip.MustParseAddr(key)); got != want {
			t.Errorf("Contains(%s) = %t, want %t", key, got, want)
		}
	}
}

func TestSetExcludesNegatedNetworks(t *testing.T) {
	set := NetSet{
		open(t, "!10.1.2.3\n10.1.0.0/16\n!192.0.2.0/24\nif 2001:db8::/32\n!2001:db8:1::/48\n2001:db8::/32\nendif\n", Options{Form: Nets, SingleLine: true}),
	}
	for key, want := range map[string]bool{
		"10.1.2.3": false, "10.1.2.4": true, "192.0.2.1": false, "198.51.100.1": false, "2001:db8:1::1": false, "2001:db8:2::1": true, "2001:db9::1": false,
	} {
		if got := set.Contains(netip.MustParseAddr(key)); got != want {
			t.Errorf("Contains(%s) = %t, want %t", key, got, want)
		}
	}
}

func TestNames(t *testing.T) {
	names := NameSet{open(t, "corp.example  head office\n .lab.example\n*.shop.example:\n@far.example\nann@other.example\n", Options{SingleLine: true})}
	for key, want := range map[string]bool{
		"Corp.Example.": true, "x.corp.example": false, "x.lab.example": true, "lab.example": false, "a.b.shop.example": true, "far.example": true,
		"ann@other.example": true, "bob@other.example": false, "": false,
	} {
		if got := names.Contains(key); got != want {
			t.Errorf("Contains(%q) = %t, want %t", key, got, want)
		}
	}
}

func TestErrorsHaveLineAndFix(t *testing.T) {
	for name, x := range map[string]struct {
		text, want string
		o          Options
	}{
		"white space first": {"  ann x\n", "table:1: the line starts with whitespace", Options{}},
		"an open quote":     {"a b\n\"ann x\n", "table:2: the closing quote is missing", Options{}},
		"no key":            {"a b\n: x\n", "table:2: the line has no key", Options{}},
		"a database":        {"a b\n\x00\x00c d\n", "table:2: the line contains NUL bytes", Options{}},
		"an old code page":  {"m\xfcller x\n", "table:1: the key is not valid UTF-8: save", Options{}},
		"an interval":       {"10.0.0.1-10.0.0.9 x\n", `table:1: "10.0.0.1-10.0.0.9" is not a valid network`, Options{Form: Nets}},
		"a mapped network":  {"::ffff:10.0.0.0/8 x\n", "write 10.0.0.0/8", Options{Form: Nets}},
		"bits beyond":       {"10.0.0.1/8 x\n", "table:1: 10.0.0.1/8 has host bits set: use 10.0.0.0/8", Options{Form: Nets}},
		"no network":        {"corp.example x\n", `table:1: "corp.example" is not a valid network`, Options{Form: Nets}},
		"an open pattern":   {"/^ann REJECT\n", "table:1: the pattern has no closing delimiter '/'", Options{Form: Patterns}},
		"looks ahead": {
			"/^(?!ann)/ REJECT\n", "table:1: invalid regular expression: invalid or unsupported Perl syntax: (?!; lookahead", Options{Form: Patterns},
		},
		"refers back":           {`/^(a)\1/ REJECT` + "\n", `lookahead, lookbehind and backreferences are not supported`, Options{Form: Patterns}},
		"a group too many":      {"/^(a)/ $2\n", "table:1: $2 refers to a group that does not exist: the pattern has 1 groups", Options{Form: Patterns}},
		"a name for a group":    {"/^(a)/ $name\n", "write $$ for a literal dollar sign", Options{Form: Patterns}},
		"groups of what is not": {"!/^(a)/ $1\n", "a negated pattern captures no groups", Options{Form: Patterns}},
		"an unknown flag":       {"/a/q x\n", "unsupported pattern flag 'q'", Options{Form: Patterns}},
		"no endif":              {"a\nif /a/\n/b/ x\n", `table:2: "if" has no matching "endif"`, Options{Form: Patterns}},
		"no if":                 {"/b/ x\nendif\n", `table:2: "endif" has no matching "if"`, Options{Form: Patterns}},
		"indented":              {"if /a/\n  /b/ x\nendif\n", "do not indent the lines between if and endif", Options{Form: Patterns}},
	} {
		f, err := Open(write(t, t.TempDir(), "table", x.text), x.o)
		if err == nil {
			err = f.Skipped()
		}
		if !strings.Contains(err.Error(), x.want) {
			t.Errorf("%s: got %v, want %s", name, err, x.want)
		}
	}
	for text, want := range map[string]string{"/^ann@/ REJECT\n": "form: patterns", "10.0.0.0/8 OK\n": "form: nets"} {
		if warnings := open(t, text, Options{}).Warnings().Error(); !strings.Contains(warnings, want) {
			t.Errorf("%s: Warnings() = %s, want %q", text, warnings, want)
		}
	}
	errs := open(t, strings.Repeat("a x\n", 100), Options{}).Warnings()
	if len(errs) != maxErrors+1 || !strings.Contains(errs[maxErrors].Message, "79 more lines") {
		t.Errorf("Warnings() = %v, want 20 faults and a count of 79 more", errs)
	}
}

// Skipped lines that would have rejected mail are flagged.
func TestInvalidLinesAreSkipped(t *testing.T) {
	for name, x := range map[string]struct {
		text, skipped string
		o             Options
		want          map[string]string
	}{
		"networks": {
			"; made by a script\n192.0.2.0/24\tOK\n194.7.41.152/28 OK\nmails.elb.example. OK\n::ffff:198.51.100.0/24 reject\n10.0.0.1-10.0.0.9 550 no\n<br>\n" +
				"198.51.100.7\u00a0reject\n203.0.113.* # all\n198.18.0.0/255.254.0.0 mask\n::ffff:203.0.114.0/120 mapped\n",
			"3- 4- 5! 6! 7-", Options{Form: Nets},
			map[string]string{
				"192.0.2.1": "OK", "194.7.41.152": "-", "198.51.100.1": "-", "198.51.100.7": "reject",
				"203.0.113.9": "", "198.19.0.1": "mask", "203.0.114.1": "mapped", "10.0.0.5": "-",
			},
		},
		"a set of networks": {
			"10.1.0.0/16 # office\n10.2.0.1/16\n\u00a010.3.0.0/16\u00a0x\n", "2-", Options{Form: Nets, SingleLine: true},
			map[string]string{"10.1.1.1": "", "10.3.1.1": "x", "10.2.0.1": "-"},
		},
		"a list of a provider": {
			"# ip_prefix,alpha2code,region,city,postal_code\n10.1.0.0/16,US,US-CA,Los Angeles,\n2001:db8::/32,CH,,,\n10.2.0.7,,,,\n", "", Options{Form: Nets, SingleLine: true},
			map[string]string{"10.1.1.1": "Angeles,", "2001:db8::1": "", "10.2.0.7": "", "10.3.0.1": "-"},
		},
		"networks with texts behind commas": {
			"10.1.0.0/16,REJECT\n10.2.0.0/16 REJECT\n", "1!", Options{Form: Nets}, map[string]string{"10.1.1.1": "-", "10.2.0.1": "REJECT"},
		},
		"a set with exclusions": {
			"10.1.0.0/16\n!10.2.0.1/16\n  10.3.0.0/16\n", "2!", Options{Form: Nets, SingleLine: true},
			map[string]string{"10.1.1.1": "", "10.3.1.1": "", "10.2.0.1": "-"},
		},
		"a list of names": {
			"a.example\n!b.example\n", "2!", Options{SingleLine: true}, map[string]string{"a.example": "", "b.example": "-"},
		},
		"keys": {
			"ann\u00a0a\n\ufeffbob\u2003 b\n<p class=\"x\">\nm\xfcller REJECT\n\"eve REJECT\n<> null\n<dan@corp.example> d\nlast l\xe4ter\n",
			"3- 4! 5!", Options{}, map[string]string{"ann": "a", "bob": "b", "": "null", "dan@corp.example": "d", "last": "l\xe4ter"},
		},
		"patterns": {
			"/^a/ one\nif /(?!x)/\n/^b/ never\nendif\n/^c(/ REJECT\nendif\n/^d/ $3\nif /^e/\n/^e/ last\n", "2! 5! 6- 7- 8!", Options{Form: Patterns},
			map[string]string{"a": "one", "b": "-", "c": "-", "d": "-", "e": "last"},
		},
	} {
		table := open(t, x.text, x.o)
		for key, want := range x.want {
			if got := lookupText(t, table, key, false); got != want {
				t.Errorf("%s: %q: got %q, want %q", name, key, got, want)
			}
		}
		var skipped []string
		for _, f := range table.Skipped() {
			skipped = append(skipped, fmt.Sprint(f.Line, map[bool]string{true: "!", false: "-"}[f.Rejects]))
		}
		if got := strings.ReplaceAll(strings.Join(skipped, ","), " ", ""); got != strings.ReplaceAll(x.skipped, " ", ",") {
			t.Errorf("%s: skipped are %s, want %s: %v", name, got, x.skipped, table.Skipped())
		}
	}
}

func TestPatterns(t *testing.T) {
	table := open(t, `# comment
/^(lottery|prize)[0-9]*@/   REJECT We did not take part
/^support-([0-9]+)@corp\.example$/  tickets+$1@corp.example, ${1}x $(1) $$1
~^a/b~i   case
if /@far\.example$/
!/^known@/  REJECT
/^known@/  OK
endif
/^Subject:.*cheap/ none
`, Options{Form: Patterns})
	for key, want := range map[string]string{
		"LOTTERY7@x.example": "REJECT We did not take part", "support-42@corp.example": "tickets+42@corp.example, 42x 42 $1",
		"a/b": "case", "A/b": "-", "x@far.example": "REJECT", "known@far.example": "OK", "subject: very cheap": "none", "x": "-",
	} {
		if got := lookupText(t, table, key, true); got != want {
			t.Errorf("%q: got %q, want %q", key, got, want)
		}
	}
	a, _, _ := table.Lookup(Query{Key: "support-1@corp.example", Explain: true, Mark: func(s string) string { return "<" + s + ">" }})
	if a.Text != "tickets+<1>@corp.example, <1>x <1> $1" || a.Line != 3 || a.Key != `^support-([0-9]+)@corp\.example$` {
		t.Errorf("Lookup() = %+v, want marked groups from the pattern on line 3", a)
	}
}

func TestPairs(t *testing.T) {
	_, err := ParsePairs("news.example=bulk.provider.test:2587  job:job=password\n#x=y :=z", Options{})
	if err == nil || strings.Contains(err.Error(), "password") || !strings.Contains(err.Error(), "item 4 is not a key=value pair") {
		t.Errorf("Pairs() error = %v, want one about item 4 without the password", err)
	}
	table, err := ParsePairs("news.example=bulk.provider.test:2587  job:job=password\n#x=y", Options{})
	if err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]string{"ann@news.example": "bulk.provider.test:2587", "job": "job=password", "#x": "y", "far.example": "-"} {
		if got := lookupText(t, table, key, true); got != want {
			t.Errorf("%q: got %q, want %q", key, got, want)
		}
	}
}
