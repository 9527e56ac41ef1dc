package outgoing

import (
	"strings"
	"testing"
)

func TestUntrustedMailIsNotSignedForItsAuthor(t *testing.T) {
	dir, _ := keys(t)
	for _, c := range []struct {
		from, domain         string
		untrusted, anyAuthor bool
		want                 int
	}{
		{"a@corp.example", "", false, false, 1},
		{"a@corp.example", "", true, false, 0},
		{"a@corp.example", "", true, true, 1},
		{"a@CORP.example", `"corp.example"`, true, false, 0},
		{"a@sub.corp.example", `"corp.example"`, true, false, 0},
		{"a@corp.example", `"mail.corp.example"`, true, false, 0},
		{"a@else.example, <ceo@corp.example>", `"corp.example"`, true, false, 0},
		{"a@else.example\r\nFrom: ceo@corp.example", `"corp.example"`, true, false, 0},
		{"a@else.example", `"corp.example"`, true, false, 1},
	} {
		s := signer(t, dir)
		s.If = nil
		s.Key = text(t, `"corp.example.pem"`)
		s.OwnAuthorsOnly = !c.anyAuthor
		if c.domain != "" {
			s.Domain = text(t, c.domain)
		}
		l := (&store{content: strings.Replace(content, "A <a@corp.example>", c.from, 1)}).letter()
		l.Untrusted = func() bool { return c.untrusted }
		if f, _ := prepare(t, &Rules{Signers: []Signer{s}}, l); f.Signatures != c.want {
			t.Errorf("%+v: got %d signatures", c, f.Signatures)
		}
	}
}
