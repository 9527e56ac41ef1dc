package spf

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"quorumta/security/dkim/dkimtest"
)

func TestMain(m *testing.M) { dkimtest.Main(m) }

// records is the DNS data for these tests. The client is 192.0.2.1 or 2001:db8::1.
const records = `
own.example. TXT "v=spf1 ip4:192.0.2.0/28 ip6:2001:db8::/64 -all"
other.example. TXT "v=spf1 ip4:198.51.100.1 ~all"
other.example. TXT "some other text"
none.example. TXT "v=spf10 +all"
silent.example. TXT "v=spf1"
twice.example. TXT "v=spf1 -all"
twice.example. TXT "v=spf1 +all"
typo.example. TXT "v=spf1 +all ip4:192.0.2"
moved.example. TXT "v=spf1 REDIRECT=own.example"
lost.example. TXT "v=spf1 redirect=none.example"
includes.example. TXT "v=spf1 include:other.example ?include:own.example -all"
hole.example. TXT "v=spf1 include:none.example ?all"
host.example. TXT "v=spf1 a/30 -all"
host.example. A 192.0.2.2
host.example. AAAA 2001:db8::2
mailed.example. TXT "v=spf1 mx:two.example//120 -all"
two.example. MX 10 .
two.example. MX 20 mail.two.example.
mail.two.example. A 192.0.2.1
mail.two.example. AAAA 2001:db8::ff
named.example. TXT "v=spf1 ptr -all"
1.2.0.192.in-addr.arpa. PTR forged.named.example.
1.2.0.192.in-addr.arpa. PTR mail.named.example.
mail.named.example. A 192.0.2.1
forged.named.example. A 192.0.2.9
macros.example. TXT "v=spf1 exists:%{ir}.%{l1r-}._%{v}.%{d2} -all"
1.2.0.192.ann._in-addr.macros.example. A 127.0.0.2
called.example. TXT "v=spf1 exists:%{p}.%{h} -all"
mail.named.example.helo.example. A 127.0.0.2
away.example. TXT "v=spf1 include:broken.example -all"
apostrophe.example. TXT "v=spf1 exists:%{l}.l.apostrophe.example -all"
ann\'s.l.apostrophe.example. A 127.0.0.2
loop.example. TXT "v=spf1 include:loop.example -all"
voids.example. TXT "v=spf1 a:a.nowhere.example a:b.nowhere.example a:c.nowhere.example +all"
told.example. TXT "v=spf1 -all exp=why.%{d}"
why.told.example. TXT "%{i} is not one of %{o}'s, %{s}: see http://%{h}/%{L}"
mute.example. TXT "v=spf1 -all exp=twice.example"
`

func check(t *testing.T, q Query) Verdict {
	t.Helper()
	r := dkimtest.Resolver(t, records)
	return Check(t.Context(), r.ForClients(), q)
}

func TestResults(t *testing.T) {
	r := dkimtest.Resolver(t, records)
	for domain, want := range map[string]struct{ four, six Result }{
		"own.example": {Pass, Pass}, "OWN.example.": {Pass, Pass}, "other.example": {SoftFail, SoftFail},
		"none.example": {None, None}, "nowhere.example": {None, None}, "silent.example": {Neutral, Neutral},
		"twice.example": {PermError, PermError}, "typo.example": {PermError, PermError},
		"moved.example": {Pass, Pass}, "lost.example": {PermError, PermError},
		"includes.example": {Neutral, Neutral}, "hole.example": {PermError, PermError},
		"host.example": {Pass, Fail}, "mailed.example": {Pass, Pass}, "named.example": {Pass, Fail},
		"macros.example": {Pass, Fail}, "called.example": {Pass, Fail}, "apostrophe.example": {Fail, Fail},
		"broken.example": {TempError, TempError}, "away.example": {TempError, TempError},
		"loop.example": {PermError, PermError}, "voids.example": {PermError, PermError},
		"": {None, None}, "localhost": {None, None}, "[192.0.2.1]": {None, None}, "a..example": {None, None},
		strings.Repeat("a", 64) + ".example": {None, None},
	} {
		for ip, want := range map[string]Result{"192.0.2.1": want.four, "::ffff:192.0.2.1": want.four, "2001:db8::1": want.six} {
			q := Query{IP: netip.MustParseAddr(ip), Local: "ann-b", Domain: domain, Helo: "helo.example"}
			if v := Check(t.Context(), r.ForClients(), q); v.Result != want {
				t.Errorf("%s for %s: %s (%s), want %s", ip, domain, v.Result, v.Reason, want)
			}
		}
	}
}

// A local-part in a macro may contain characters that host names cannot.
func TestMacroAllowsSpecialCharactersInLocalPart(t *testing.T) {
	q := Query{IP: netip.MustParseAddr("192.0.2.1"), Local: "Ann's", Domain: "apostrophe.example"}
	if v := check(t, q); v.Result != Pass {
		t.Errorf("Check() = %+v, want pass", v)
	}
}

func TestExplanation(t *testing.T) {
	q := Query{IP: netip.MustParseAddr("192.0.2.1"), Local: "a/b", Domain: "told.example", Helo: "helo.example", Now: time.Unix(1, 0)}
	v := check(t, q)
	if want := "192.0.2.1 is not one of told.example's, a/b@told.example: see http://helo.example/a%2Fb"; v.Result != Fail || v.Explanation != want {
		t.Errorf("Check() = %+v, want fail with explanation %q", v, want)
	}
	q.Domain = "mute.example"
	if v := check(t, q); v.Result != Fail || v.Explanation != "" {
		t.Errorf("Check() with several exp records = %+v, want fail without an explanation", v)
	}
}

// A syntax error anywhere invalidates the record, even after a matching term.
func TestSyntaxErrorInvalidatesRecord(t *testing.T) {
	for _, terms := range []string{
		"+all moo", "a:", "a:example", "a:x.example/33", "a:x.example/08", "a:x.example//129", "a/",
		"all:x", "all/8", "include", "include:", "include:x.example/24", "include/x.example",
		"exists:%{c}.example", "exists:%{z}.example", "exists:%{d0}.example", "exists:%{d", "exists:%x.example", "exists:a.1", "exists:a.-b",
		"ip4:1.2.3", "ip4:1.2.3.4/33", "ip4:::1", "ip6:1.2.3.4", "ip6:::1/129", "ip4",
		"ptr:", "ptr/24", "-redirect=x.example", "redirect=", "redirect=x", "exp=",
		"redirect=x.example redirect=x.example", "exp=x.example exp=x.example", "x=%", "1=x", "a:ü.example", "a:x\ty.example", "+", "mx:x.example/",
	} {
		if _, err := parseRecord("v=spf1 " + terms); err == nil {
			t.Errorf("parseRecord(%q) succeeded, want an error", terms)
		}
	}
	for _, terms := range []string{
		"", "  a  ", "a:x.example/24//64", "a//64", "mx/0", "a:%{d}", "a:x/y.example", "a:x.example.", "exists:%{ir}.%%.%_.%-", "+ALL", "?Include:x.example",
		"ip4:1.2.3.4/0", "ip6:::1/0", "x=", "x.y-z_1=%{s}/a", "a:x.xn--p1ai", "ptr:x.example", "redirect=%{d2}",
	} {
		if _, err := parseRecord("v=spf1 " + terms); err != nil {
			t.Errorf("parseRecord(%q) failed: %v", terms, err)
		}
	}
}

func TestMacroExpansion(t *testing.T) {
	value := func(letter byte) string {
		return map[byte]string{'l': "strong-bad", 's': "strong-bad@email.example.com", 'd': "email.example.com", 'i': "192.0.2.3"}[letter]
	}
	for s, want := range map[string]string{
		"%{d4}": "email.example.com", "%{d2}": "example.com", "%{dr}": "com.example.email",
		"%{d2r}": "example.email", "%{l-}": "strong.bad", "%{lr-}": "bad.strong",
		"%{l1r-}": "strong", "%{S}": "strong-bad%40email.example.com", "%%%_%-": "% %20", "%{ir}.x": "3.2.0.192.x", "%{l+}": "strong-bad",
	} {
		got, err := parseMacroString(s, false)
		if err != nil || got.expand(value) != want {
			t.Errorf("%s: %q, %v; want %q", s, got.expand(value), err, want)
		}
	}
	long := strings.Repeat("a.", 130) + "example"
	if got := truncateName(long); len(got) > 253 || !strings.HasSuffix(long, "."+got) || len(got) < 251 {
		t.Errorf("truncateName() has %d octets, want a suffix of 251 to 253", len(got))
	}
}

// No record can cause an unbounded number of lookups.
func TestLookupsAreLimited(t *testing.T) {
	many := ""
	for i := range 12 {
		many += fmt.Sprintf("h%d.example. A 198.51.100.1\nmany.example. MX 10 h%[1]d.example.\nt%[1]d.example. A 198.51.100.1\n", i)
	}
	terms := ""
	for i := range 11 {
		terms += fmt.Sprintf(" a:t%d.example", i)
	}
	r := dkimtest.Resolver(t,
		many+dkimtest.TXT("terms.example", "v=spf1"+terms+" +all")+dkimtest.TXT("ten.example", "v=spf1"+terms[:strings.LastIndex(terms, " ")]+" +all")+
			dkimtest.TXT("hosts.example", "v=spf1 mx:many.example +all"))
	for domain, want := range map[string]Result{"terms.example": PermError, "ten.example": Pass, "hosts.example": PermError} {
		if v := Check(t.Context(), r.ForClients(), Query{IP: netip.MustParseAddr("192.0.2.1"), Domain: domain}); v.Result != want {
			t.Errorf("Check(%s) = %+v, want %s", domain, v, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(" a:%{d1r-}.x/24//64 -all exp=%{l}.example")
	f.Fuzz(func(t *testing.T, terms string) {
		r, err := parseRecord(version + " " + terms)
		if err != nil {
			return
		}
		for _, d := range r.directives {
			truncateName(d.domain.expand(func(byte) string { return "a.b" }))
		}
	})
}
