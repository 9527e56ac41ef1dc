package mail

import "testing"

// All spellings of an address or domain fold to the same string.
func TestFold(t *testing.T) {
	for want, spellings := range map[string][]string{
		"":                          {"", " ", "<>"},
		"corp.example":              {"corp.example", "Corp.EXAMPLE", "corp.example.", "@corp.example", " corp.example\u00a0", "<@corp.example>"},
		"xn--bcher-kva.example":     {"bücher.example", "BÜCHER.example", "XN--bcher-KVA.example", "bu\u0308cher.example."},
		"ann@xn--bcher-kva.example": {"Ann@bücher.example", "<ann@xn--bcher-kva.example.>"},
		"jörg@x.example":            {"Jörg@X.example", "jo\u0308rg@x.example"},
		`"a b"@x.example`:           {`"A b"@x.example`},
		"[ipv6:2001:db8::1]":        {"[IPv6:2001:DB8::1]"},
		"a\u200cb.example":          {"a\u200cb.example"}, // not a valid DNS name
	} {
		for _, s := range spellings {
			if got := Fold(s); got != want || Fold(got) != got {
				t.Errorf("Fold(%q) = %q, want %q", s, got, want)
			}
		}
	}
}

// SyntaxProblem reports strings that cannot match any address or domain.
func TestMisspelt(t *testing.T) {
	for _, s := range []string{
		"", "corp.example, branch.example", "“corp.example”", "'corp.example'", "two words", "a\u200bb.example", "a@b@c", "<a@b.example",
	} {
		if wrong := SyntaxProblem(s) != ""; wrong != (s != "<a@b.example") {
			t.Errorf("SyntaxProblem(%q) = %q, want a reason unless only the closing bracket is missing", s, SyntaxProblem(s))
		}
	}
	for _, s := range []string{
		"corp.example", "@corp.example", "corp.example\u00a0", "*.corp.example", ".corp.example", `"a b"@corp.example`,
		"bücher.example", "host", "o'neill@x.example", "10.0.0.1",
	} {
		if reason := SyntaxProblem(s); reason != "" {
			t.Errorf("SyntaxProblem(%q) = %s, want no reason", s, reason)
		}
	}
}

func FuzzFold(f *testing.F) {
	f.Add("<Ann@Bücher.Example.>")
	f.Add("..")
	f.Fuzz(func(t *testing.T, s string) {
		if a, err := ParseAddress(s); err == nil && Fold(a.String()) != Fold(a.Key()) {
			t.Errorf("%q: Fold(String()) = %q, Fold(Key()) = %q, want them equal", s, Fold(a.String()), Fold(a.Key()))
		}
	})
}
