package outgoing

import (
	"errors"
	"strings"
	"testing"

	"quorumta/mail"
	"quorumta/policy/rewrite"
)

func rewriting(t *testing.T, condition, to string) rewrite.Rules {
	t.Helper()
	r := rewrite.Rule{Name: "canonical", Places: rewrite.Headers}
	var err error
	if r.If, err = env(t).AddressCondition(condition); err != nil {
		t.Fatal(err)
	}
	if r.To, err = env(t).AddressText(to); err != nil {
		t.Fatal(err)
	}
	return rewrite.Rules{r}
}

func TestAddressesAreRewrittenBeforeSigning(t *testing.T) {
	dir, record := keys(t)
	s := &store{content: strings.Replace(content, "a@corp.example", "a@old.example", 1)}
	r := &Rules{
		Rewrites: rewriting(t, `address.domain == "old.example" && sender.domain == "corp.example"`, `address.local + "@corp.example"`),
		Signers:  []Signer{signer(t, dir)},
	}
	f, got := prepare(t, r, s.letter())
	if f.Signatures != 1 || !strings.Contains(got, "d=corp.example") || !strings.HasSuffix(got, content) {
		t.Errorf("want the rewritten message signed once by corp.example, got\n%s", got)
	}
	if found := verify(t, got, record); len(found) != 1 {
		t.Errorf("verified %d signatures, want 1", len(found))
	}
	r.Signers = nil
	l := s.letter()
	l.Add = []string{"Sender: b@old.example"} // fields added by routers are not rewritten
	if _, got := prepare(t, r, l); !strings.Contains(got, "From: A <a@corp.example>\r\n") || !strings.Contains(got, "Sender: b@old.example\r\n") {
		t.Errorf("want From rewritten and the added Sender unchanged, got\n%s", got)
	}
	l = s.letter()
	l.PolicyInput.Sender = mail.Address{}
	if _, got := prepare(t, r, l); got != s.content {
		t.Errorf("want no change if no rule matches, got\n%s", got)
	}
	for _, odd := range []string{"From: a@other.example", "From: a@other.example\r\nSubject: x\r\n", "\r\nbody\r\n", ""} {
		s := &store{content: odd}
		if _, got := prepare(t, r, s.letter()); got != odd {
			t.Errorf("%q became %q", odd, got)
		}
	}
	r.Rewrites = rewriting(t, "", "address.local")
	_, err := r.Prepare(t.Context(), s.letter())
	var refusal *PrepareError
	if !errors.As(err, &refusal) || refusal.Reply.Enhanced != "4.3.5" || !strings.Contains(err.Error(), "rewrite rule canonical, a@old.example") {
		t.Errorf("Prepare() with an invalid rewrite = %v, want a 4.3.5 Refusal naming the rule", err)
	}
}

// A rule with a fixed result gives a sender to our own DSNs and an author to a From without an address.
func TestFixedRuleSuppliesMissingAddresses(t *testing.T) {
	const ours = `"relay@" + "corp.example"`
	for name, c := range map[string]struct {
		condition, to    string
		transports       []string
		report, delivers bool
		double           bool
		sender, from     string
	}{
		"own DSN": {to: ours, report: true, sender: "relay@corp.example", from: "Floor 2 <relay@corp.example>"},
		"by name": {
			condition: `sender.address == ""`, to: ours, transports: []string{"smtp"}, report: true, sender: "relay@corp.example",
			from: "Floor 2 <relay@corp.example>",
		},
		"double bounce":     {to: ours, report: true, double: true, from: "Floor 2 <relay@corp.example>"},
		"another's DSN":     {to: ours, from: "Floor 2 <relay@corp.example>"},
		"final delivery":    {to: ours, report: true, delivers: true, from: "Floor 2 <relay@corp.example>"},
		"other transport":   {to: ours, transports: []string{"other"}, report: true, from: "Floor 2"},
		"excluded":          {condition: "!message.report", to: ours, report: true, from: "Floor 2"},
		"derived result":    {to: `"x-" + address.local + "@corp.example"`, report: true, from: "Floor 2"},
		"only a new domain": {to: `"@corp.example"`, report: true, from: "Floor 2"},
	} {
		r := &Rules{Rewrites: rewriting(t, c.condition, c.to)}
		r.Rewrites[0].Places, r.Rewrites[0].Transports = rewrite.From|rewrite.EnvelopeFrom, c.transports
		l := (&store{content: "From: Floor 2\r\n\r\nx\r\n"}).letter()
		l.PolicyInput.Sender, l.PolicyInput.IsDSN, l.FinalDelivery, l.Transport = mail.Address{}, c.report, c.delivers, "smtp"
		l.SetDoubleBounce(c.double)
		if f, got := prepare(t, r, l); f.From.String() != c.sender || got != "From: "+c.from+"\r\n\r\nx\r\n" {
			t.Errorf("%s: got <%s> %q, want <%s> and From: %s", name, f.From, got, c.sender, c.from)
		}
	}
}
