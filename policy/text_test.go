package policy

import (
	"strings"
	"testing"
)

func TestTexts(t *testing.T) {
	env := testEnv(t)
	for expr, want := range map[string]string{
		`"/srv/mail/" + rcpt.domain + "/" + rcpt.local.lowerAscii()`: "/srv/mail/example.com/info",
		`""`:                                  "",
		`client.tls ? "safe" : "clear"`:       "safe",
		`"<" + sender.address + ">"`:          "<boss@corp.example>",
		`string(client.ip)`:                   "10.20.30.40",
		`rcpt.domain.split(".")[0] + ".site"`: "example.site",
	} {
		text, err := env.Text(expr)
		if err != nil {
			t.Errorf("Text(%s): %v", expr, err)
			continue
		}
		if got, err := text.Eval(testFacts()); err != nil || got != want {
			t.Errorf("%s: got %q, %v; want %q", expr, got, err, want)
		}
		if text.String() != expr {
			t.Errorf("%s: String() = %q, want the source", expr, text)
		}
	}
	var none *Text
	if got, err := none.Eval(testFacts()); got != "" || err != nil {
		t.Errorf("Eval() on nil = %q, %v; want an empty string", got, err)
	}
}

func TestTextCompileErrors(t *testing.T) {
	env := testEnv(t)
	tests := []struct {
		expr   string
		groups []string
		want   string
	}{
		{expr: ` `, want: `1:1: expected an expression that returns a string; write '""' for an empty string`},
		{expr: `message.size`, want: `1:1: the expression returns an integer, but a string is required`},
		{expr: `archive`, want: `1:1: unknown name archive; available names: nets, lists, client, sender, rcpt, message, site, vars, spf, applications, hostname, hostnames, zone; a string constant needs its own quotes inside the YAML quotes: '"archive"'`},
		{expr: `rcpt.local`, groups: []string{"sender"}, want: `1:1: rcpt.local is not available here; you can use only sender, nets and lists`},
		{expr: `"a" + rcpt.dmain`, want: `1:7: unknown name rcpt.dmain; did you mean rcpt.domain?`},
	}
	for _, test := range tests {
		_, err := env.Text(test.expr, test.groups...)
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: got %v; want %s", test.expr, err, test.want)
		}
	}
}

// A failure is reported, and no other value is substituted.
func TestTextFailsAtRunTime(t *testing.T) {
	text, err := testEnv(t).Text(`rcpt.domain.split(".")[5]`)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := text.Eval(testFacts()); err == nil || !strings.Contains(err.Error(), "rcpt.domain") {
		t.Errorf("got %q, %v; want an error that names the expression", got, err)
	}
}
