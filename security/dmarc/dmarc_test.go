package dmarc

import (
	"testing"

	"quorumta/security/dkim/dkimtest"
)

const records = `
_dmarc.plain.example. TXT "v=DMARC1; p=reject; rua=mailto:a@plain.example"
_dmarc.sub.example. TXT "v=DMARC1; p=reject; sp=quarantine; np=none"
there.sub.example. A 192.0.2.1
_dmarc.own.sub.example. TXT "v=DMARC1;p=none"
_dmarc.strict.example. TXT "v=DMARC1; p=quarantine; adkim=s; aspf=s"
_dmarc.test.example. TXT "v=DMARC1; p=reject; t=y"
_dmarc.bank.example. TXT "v=DMARC1; p=quarantine; np=reject; psd=y"
_dmarc.giant.bank.example. TXT "v=DMARC1; p=reject"
small.bank.example. A 192.0.2.1
_dmarc.big.example. TXT "v=DMARC1; p=reject"
_dmarc.unit.big.example. TXT "v=DMARC1; p=quarantine; psd=n"
_dmarc.two.example. TXT "v=DMARC1; p=reject"
_dmarc.two.example. TXT "v=DMARC1; p=none"
_dmarc.typo.example. TXT "v=DMARC1; p=rejcet"
_dmarc.reports.example. TXT "v=DMARC1; p=rejcet; rua=mailto:a@reports.example"
_dmarc.old.example. TXT "v=dmarc1; p=reject"
_dmarc.late.example. TXT "p=reject; v=DMARC1"
_dmarc.deep.example. TXT "v=DMARC1; p=reject"
`

func TestCheck(t *testing.T) {
	r := dkimtest.Resolver(t, records)
	spf := func(d string) Identity { return Identity{Domain: d, SPF: true} }
	dkim := func(d string) Identity { return Identity{Domain: d} }
	for _, c := range []struct {
		author string
		by     []Identity
		want   Result
		policy Policy
	}{
		{"plain.example", nil, Fail, Reject},
		{"Plain.Example.", []Identity{dkim("plain.example")}, Pass, Reject},
		{"plain.example", []Identity{spf("bounces.plain.example")}, Pass, Reject},
		{"plain.example", []Identity{dkim("other.example"), dkim("mail.plain.example")}, Pass, Reject},
		{"plain.example", []Identity{dkim("notplain.example"), dkim("example"), dkim("")}, Fail, Reject},
		{"a.b.plain.example", []Identity{spf("c.plain.example")}, Pass, Reject},
		{"nothing.example", []Identity{dkim("nothing.example")}, None, ""},
		{"there.sub.example", nil, Fail, Quarantine},
		{"gone.sub.example", nil, Fail, PolicyNone},
		{"sub.example", nil, Fail, Reject},
		{"own.sub.example", []Identity{dkim("sub.example")}, Pass, PolicyNone},
		{"strict.example", []Identity{dkim("mail.strict.example"), spf("mail.strict.example")}, Fail, Quarantine},
		{"strict.example", []Identity{dkim("strict.example")}, Pass, Quarantine},
		{"test.example", nil, Fail, Quarantine},
		// Names below a public suffix have different owners.
		{"giant.bank.example", []Identity{spf("mail.giant.bank.example")}, Pass, Reject},
		{"giant.bank.example", []Identity{dkim("mega.bank.example"), dkim("bank.example")}, Fail, Reject},
		{"small.bank.example", []Identity{dkim("mega.bank.example")}, Fail, Quarantine},
		{"nobody.bank.example", nil, Fail, Reject},
		// A subdomain that is its own organizational domain.
		{"unit.big.example", []Identity{dkim("big.example")}, Fail, Quarantine},
		{"x.unit.big.example", []Identity{dkim("y.unit.big.example")}, Pass, Quarantine},
		{"big.example", []Identity{dkim("unit.big.example")}, Fail, Reject},
		{"two.example", nil, None, ""}, {"typo.example", nil, None, ""}, {"reports.example", nil, Fail, PolicyNone},
		{"old.example", nil, None, ""}, {"late.example", nil, None, ""},
		{"a.b.c.d.e.f.g.h.i.j.deep.example", []Identity{dkim("deep.example")}, Pass, Reject},
	} {
		f := Check(t.Context(), r.ForClients(), c.author, c.by)
		if f.Result != c.want || f.Policy != c.policy || (f.Reason == "") != (f.Result == Pass) {
			t.Errorf("%s by %v: %+v, want %d, %s", c.author, c.by, f, c.want, c.policy)
		}
	}
}

// A temporary failure yields neither a pass nor a fail.
func TestTemporaryFailureYieldsUnknown(t *testing.T) {
	r := dkimtest.Resolver(t, records)
	away := Identity{Domain: "plain.example", Unknown: true}
	for name, c := range map[string]struct {
		author string
		by     []Identity
		want   Result
	}{
		"its own":    {"plain.example", []Identity{away}, Unknown},
		"another's":  {"sub.example", []Identity{away}, Fail},
		"one of two": {"plain.example", []Identity{away, {Domain: "plain.example"}}, Pass},
	} {
		if f := Check(t.Context(), r.ForClients(), c.author, c.by); f.Result != c.want {
			t.Errorf("%s: Check() = %+v, want result %d", name, f, c.want)
		}
	}
	gone := dkimtest.Resolver(t, "")
	gone.Close()
	if f := Check(t.Context(), gone.ForClients(), "plain.example", nil); f.Result != Unknown || f.Policy != "" {
		t.Errorf("Check() with a closed resolver = %+v, want Unknown and no policy", f)
	}
}

func TestTreeWalkShortensLongNames(t *testing.T) {
	queried := []string{}
	for name := "a.b.c.d.e.f.g.h.i.j.mail.example.com"; name != ""; name = parentName(name) {
		queried = append(queried, name)
	}
	if len(queried) != 8 || queried[1] != "g.h.i.j.mail.example.com" || queried[7] != "com" {
		t.Errorf("tree walk = %q, want 8 names that skip to 7 labels and end with com", queried)
	}
}
