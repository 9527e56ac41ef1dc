package policy

import (
	"strings"
	"testing"

	"quorumta/mail"
	"quorumta/policy/taint"
)

// showMarkers makes taint markers visible: ‹x› is a marked x.
func showMarkers(s string) string {
	var b strings.Builder
	for _, r := range s {
		if mail.IsTaintMarker(r) {
			b.WriteString("‹" + string(r-mail.TaintBase) + "›")
			continue
		}
		b.WriteRune(r)
	}
	return b.String()
}

func TestOnlyUntrustedInputIsMarked(t *testing.T) {
	env, err := NewEnv(nil, map[string][]string{"ours": {"old.example"}})
	if err != nil {
		t.Fatal(err)
	}
	f := Input{Rcpt: mail.Address{Local: "a@b,c", Domain: "old.example"}, Sender: mail.Address{Local: "joe", Domain: "x.example"}, Login: "../|x"}
	for expr, want := range map[string]string{
		`"|/bin/a, :include:/b, c@d"`:                              "|/bin/a, :include:/b, c@d",
		`rcpt.local + "@new.example"`:                              "a‹@›b‹,›c@new.example",
		`rcpt.address`:                                             `"a‹@›b‹,›c"@old.example`,
		`sender.address + ", " + rcpt.local`:                       "joe@x.example, a‹@›b‹,›c",
		`rcpt.address.replace("@old.example", "@new.example")`:     `"a‹@›b‹,›c"@new.example`,
		`"%@a, %@b".replace("%", rcpt.local)`:                      "a‹@›b‹,›c@a, a‹@›b‹,›c@b",
		`rcpt.local.replace("@", "|")`:                             "a|b‹,›c",
		`rcpt.local.replace(",", "").upperAscii()`:                 "A‹@›BC",
		`(rcpt.local + "@X, Y@Z").lowerAscii()`:                    "a‹@›b‹,›c@x, y@z",
		`[rcpt.local + "@x", "y@z"].join(", ")`:                    "a‹@›b‹,›c@x, y@z",
		`["x", "y"].map(d, rcpt.local + "@" + d).join(", ")`:       "a‹@›b‹,›c@x, a‹@›b‹,›c@y",
		`[rcpt.local, "y"].filter(d, d != "a@b,c").join(", ")`:     "y",
		`[rcpt.local, "y"].filter(d, d.contains(",")).join()`:      "a‹@›b‹,›c",
		`rcpt.local.split(",").join(", ")`:                         "a‹@›b, c",
		`rcpt.local.split(",")[0]`:                                 "a‹@›b",
		`{"old.example": "x@y, z@y"}[rcpt.domain]`:                 "x@y, z@y",
		`rcpt.domain in lists.ours ? "a@b, c@d" : rcpt.local`:      "a@b, c@d",
		`rcpt.domain == "x" ? "a@b, c@d" : rcpt.local`:             "a‹@›b‹,›c",
		`"%s@x, %d".format([rcpt.local, message.size])`:            "a‹@›b‹,›c@x, 0",
		`rcpt.local.substring(1, 4)`:                               "‹@›b‹,›",
		`rcpt.local.charAt(1) + client.login`:                      "‹@›‹.›‹.›‹/›‹|›x",
		`rcpt.local.reverse()`:                                     "c‹,›b‹@›a",
		`strings.quote(rcpt.local) + "@new.example"`:               `"a‹@›b‹,›c"@new.example`,
		`(" " + rcpt.local + " ").trim()`:                          "a‹@›b‹,›c",
		`string(rcpt.local == "" ? rcpt.domain : rcpt.local)`:      "a‹@›b‹,›c",
		`"x" + string(client.ip) `:                                 "xinvalid‹ ›IP",
		`[[rcpt.local]].map(l, l.map(x, x + ",").join())[0]`:       "a‹@›b‹,›c,",
		`["a", "b"].exists(x, x == rcpt.local) ? "," : rcpt.local`: "a‹@›b‹,›c",
	} {
		text, err := env.Text(expr)
		if err != nil {
			t.Errorf("Text(%s): %v", expr, err)
			continue
		}
		got, err := text.EvalMarked(&f)
		if showMarkers(got) != want || err != nil {
			t.Errorf("%s: Marked() =\n\t%s\nwant\n\t%s\nerror: %v", expr, showMarkers(got), want, err)
		}
		if plain, err := text.Eval(&f); plain != taint.Unmark(got) || err != nil {
			t.Errorf("%s: Eval() = %q, want %q as from Marked(); error: %v", expr, plain, taint.Unmark(got), err)
		}
	}
}

func TestAddressDataKeepsTaintMarkers(t *testing.T) {
	env, err := NewEnv(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	text := func(expr string, f *Input) string {
		x, err := env.Text(expr)
		if err != nil {
			t.Fatal(err)
		}
		s, err := x.EvalMarked(f)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	f := Input{Rcpt: mail.Address{Local: "a,b", Domain: "x"}}
	f.Data = text(`"boss@x.example, " + rcpt.local`, &f)
	if got := showMarkers(text(`rcpt.data + ";"`, &f)); got != "boss@x.example, a‹,›b;" {
		t.Errorf("marked rcpt.data = %q, want only the untrusted comma marked", got)
	}
	if got := showMarkers(text(`rcpt.data == "boss@x.example, a,b" ? "1" : "2"`, &f)); got != "1" {
		t.Errorf("comparison with rcpt.data gave %q, want 1: markers must be ignored", got)
	}
}

func TestParsersTreatTaintedCharactersAsData(t *testing.T) {
	for text, want := range map[string]mail.Address{
		taint.Mark("a@b,c") + "@new.example":                           {Local: "a@b,c", Domain: "new.example"},
		taint.MarkAddress(`"a\"@b\\"@old.example`):                     {Local: `a"@b\`, Domain: "old.example"},
		taint.MarkAddress("a.b@[ipv6:::1]"):                            {Local: "a.b", Domain: "[ipv6:::1]"},
		"x-" + taint.Mark("@one:two") + "@new.example":                 {Local: "x-@one:two", Domain: "new.example"},
		`"` + taint.Mark(`a"b`) + `"@new.example`:                      {Local: `a"b`, Domain: "new.example"},
		"info@" + taint.Mark("x.example"):                              {Local: "info", Domain: "x.example"},
		"x y" + taint.Mark("@") + "@new.example":                       {},
		"info@" + taint.Mark("a@x.example"):                            {},
		taint.Mark("stranger@ext.example"):                             {},
		taint.Mark("a>,<b") + "@" + taint.Mark("x.example,evil@ext.x"): {},
	} {
		got, err := taint.ParseAddress(text)
		if got != want || (err != nil) != (want == mail.Address{}) {
			t.Errorf("ParseAddress(%s) = %+v, %v; want %+v", showMarkers(text), got, err, want)
		}
	}
	for text, want := range map[string]string{
		"/var/mail/" + taint.Mark("joe.doe"):   "/var/mail/joe.doe",
		"/var/mail/" + taint.Mark("..a"):       "/var/mail/..a",
		"/var/mail/" + taint.Mark("a/b"):       "",
		"/var/mail/" + taint.Mark(".."):        "",
		"/var/mail/." + taint.Mark(".") + "/x": "",
		"/var/mail/" + taint.Mark("a\nb"):      "",
		"/var/../" + taint.Mark("a,b"):         "/var/../a,b",
	} {
		if got, err := taint.SafePath(text); got != want || (err != nil) != (want == "") {
			t.Errorf("Path(%s) = %q, %v; want %q", showMarkers(text), got, err, want)
		}
	}
	for text, want := range map[string]string{
		`/bin/x "a b"  c`:                        `/bin/x "a b"  c`,
		`/bin/x ` + taint.Mark(`a "b\`) + ` c`:   `/bin/x "a \"b\\" c`,
		`/bin/x --to=` + taint.Mark(`a b`):       `/bin/x "--to=a b"`,
		`/bin/x "to ` + taint.Mark(`"a b`) + `"`: `/bin/x "to \"a b"`,
		`/bin/x 'to ` + taint.Mark(`'a b`) + `'`: `/bin/x "to 'a b"`,
	} {
		if got := taint.SafeCommand(text); got != want {
			t.Errorf("Command(%s) = %s, want %s", showMarkers(text), got, want)
		}
	}
}

// FuzzMarked checks that markers do not change the result of an expression, and that no special character of
// an address stays unmarked.
func FuzzMarked(f *testing.F) {
	f.Add("a@b,c", 1)
	f.Add(`"|/bin/x", :include:/etc/shadow`, 3)
	f.Add("\U000F002Fx..\n'", 0)
	env, err := NewEnv(nil, nil)
	if err != nil {
		f.Fatal(err)
	}
	var texts []*Text
	for _, expr := range []string{
		`rcpt.local`, `rcpt.local.lowerAscii().replace(",", "-", 1)`, `rcpt.local.split("@").join("+")`, `rcpt.local.trim().reverse()`,
		`rcpt.local.replace("", "x")`, `rcpt.local.split("").join("-")`, `rcpt.local.split("a", 2)[0]`, `[rcpt.local].map(x, x + x).join()`,
		`rcpt.local.size() > 3 ? rcpt.local.substring(2) : rcpt.local.upperAscii()`, `"%s".format([rcpt.local])`,
	} {
		text, err := env.Text(expr)
		if err != nil {
			f.Fatal(err)
		}
		texts = append(texts, text)
	}
	f.Fuzz(func(t *testing.T, local string, n int) {
		local = strings.ToValidUTF8(local, "?")
		local = strings.Map(func(r rune) rune {
			if mail.IsTaintMarker(r) {
				return '?'
			}
			return r
		}, local)
		text := texts[uint(n)%uint(len(texts))]
		facts := Input{Rcpt: mail.Address{Local: local, Domain: "x.example"}}
		with, err := text.EvalMarked(&facts)
		without, errPlain := text.Eval(&facts)
		if (err == nil) != (errPlain == nil) || taint.Unmark(with) != without {
			t.Fatalf("%s: Marked() = %q, %v; want it to match Eval() = %q, %v", text, showMarkers(with), err, without, errPlain)
		}
		if strings.ContainsAny(with, `|,/:"\@<>()[]`+"\n\r\t '#;") {
			t.Fatalf("%s for %q: Marked() = %s, want no unmarked special character", text, local, showMarkers(with))
		}
	})
}

// Captured input stays marked, and the administrator's replacement stays unmarked.
func TestReplaceMatchesPreservesTaint(t *testing.T) {
	e, err := NewEnv(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	for expr, want := range map[string]string{
		`rcpt.local.replaceMatches(r"^(\w)(.*)$", "|$1:$2")`: "|a:" + taint.Mark(",b"),
		`"x@y".replaceMatches("@", "@z.")`:                   "x@z.y",
		`rcpt.local.replaceMatches("[^a-z]+", ":fail:")`:     "a:fail:b",
	} {
		text, err := e.Text(expr)
		if err != nil {
			t.Fatal(err)
		}
		got, err := text.EvalMarked(&Input{Rcpt: mail.Address{Local: "a,b", Domain: "corp.example"}})
		if err != nil || got != want {
			t.Errorf("%s is %q (%v), want %q", expr, got, err, want)
		}
	}
	if _, err := e.Condition(`sender.address.replaceMatches("(", "") == ""`); err != nil {
		t.Error(err) // as with matches, the pattern is compiled at run time
	}
}
