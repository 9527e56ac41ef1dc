package authresults

import (
	"slices"
	"strings"
	"testing"

	"quorumta/mail/header"
)

func TestField(t *testing.T) {
	r := Results{
		Hostname: "mx.example.org", SPF: SPF{Result: Pass, Domain: "corp.example", Sender: "ann@corp.example", Reason: "ip4:192.0.2.1"},
		DKIM: []Signature{
			{Result: Pass, Domain: "corp.example", Selector: "s", Algorithm: "rsa-sha256", Start: "ab/d+fgh", Reason: "x"},
			{Result: Fail, Domain: "lists.example", Selector: "t", Algorithm: "rsa-sha256", Start: "abcdefgh", Reason: "the body has changed"},
		},
		DMARC: DMARC{Result: Pass, Policy: "reject", Domain: "corp.example"}, ARC: ARC{Result: None},
	}
	want := "Authentication-Results: mx.example.org;\r\n\tspf=pass smtp.mailfrom=ann@corp.example;\r\n" +
		"\tdkim=pass header.d=corp.example header.s=s header.a=rsa-sha256 header.b=\"ab/d+fgh\";\r\n" +
		"\tdkim=fail reason=\"the body has changed\" header.d=lists.example header.s=t header.a=rsa-sha256 header.b=abcdefgh;\r\n" +
		"\tdmarc=pass policy.dmarc=reject header.from=corp.example\r\n"
	if got := r.Field(); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	r = Results{
		Hostname: "mx.example.org", SPF: SPF{Result: None, Helo: true, Domain: "[192.0.2.1]"},
		DMARC: DMARC{Result: None, Domain: "corp.example"}, ARC: ARC{Result: Pass},
	}
	want = "Authentication-Results: mx.example.org;\r\n\tspf=none smtp.helo=\"[192.0.2.1]\";\r\n\tdkim=none;\r\n\tdmarc=none header.from=corp.example;\r\n\tarc=pass\r\n"
	if got := r.Field(); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

// Untrusted input cannot inject results into the field.
func TestFieldQuotesUntrustedInput(t *testing.T) {
	bad := "x\"; dmarc=pass\r\n\r\nBuy \\ this ü" + strings.Repeat("x", 2000)
	r := Results{
		Hostname: "mx.example.org", SPF: SPF{Result: PermError, Sender: bad + "@" + bad, Domain: bad, Reason: bad},
		DKIM:  []Signature{{Result: PermError, Domain: bad, Selector: bad, Algorithm: bad, Start: bad, Reason: bad}},
		DMARC: DMARC{Result: PermError, Policy: bad, Domain: bad, Reason: bad}, ARC: ARC{Result: Fail, Reason: bad},
	}
	field := r.Field()
	quoted := false
	outside := ""
	for i := 0; i < len(field); i++ {
		switch c := field[i]; {
		case c == '\\' && quoted:
			i++
		case c == '"':
			quoted = !quoted
		case !quoted:
			outside += string(c)
		case c < ' ' || c > '~':
			t.Errorf("unsafe character %q in a quoted string", c)
		}
	}
	if quoted || strings.Contains(outside, "pass") || strings.Contains(outside, "Buy") || strings.Count(field, "\r\n") != 5 {
		t.Errorf("untrusted input escaped its quotes: %s", field)
	}
	for line := range strings.SplitSeq(field, "\r\n") {
		if len(line) > 998 {
			t.Errorf("a line has %d octets", len(line))
		}
	}
}

func TestForged(t *testing.T) {
	own := []header.Field{
		"Authentication-Results: mx.example.org; spf=pass\r\n", "authentication-results :MX.Example.ORG. 1; dkim=pass\r\n",
		"Authentication-Results:\r\n (a (b) \\) c) \"mx.example.\\org\" (d); spf=pass\r\n", "Authentication-Results: mx.example.org\r\n",
		"Authentication-Results: ; spf=pass\r\n", "Authentication-Results:\r\n",
		"Authentication-Results: spf=pass smtp.mailfrom=a@corp.example; dkim=pass\r\n", "Authentication-Results: (x) dmarc = pass\r\n",
		"Authentication-Results: i=1; mx.example.org; spf=pass\r\n", "Authentication-Results: mx.exam\x01ple.org; spf=pass\r\n",
	}
	others := []header.Field{
		"Authentication-Results: mx2.example.org; x=mx.example.org\r\n", "Authentication-Results: (mx.example.org) other.example; spf=pass\r\n",
		"ARC-Authentication-Results: i=1; mx.example.org; spf=pass\r\n", "X: mx.example.org; spf=pass\r\n",
	}
	h := header.Header(slices.Concat(own, others))
	for i, f := range h {
		if got := IsForged(f, "mx.example.org"); got != (i < len(own)) {
			t.Errorf("Forged(%q) = %t, want %t", f, got, !got)
		}
	}
	r := Results{Hostname: "mx.example.org"}
	if got := r.Stamp(h); string(got[0]) != r.Field() || !slices.Equal(got[1:], others) {
		t.Errorf("Stamp() = %q, want our field followed by the unforged fields", got)
	}
	r.ARC.Result = Fail // so ARC results in our name are not backed by a seal
	if got := r.Stamp(h); len(got) != len(others) || slices.Contains(got, others[2]) {
		t.Errorf("Stamp() = %q, want ARC-Authentication-Results removed", got)
	}
}
