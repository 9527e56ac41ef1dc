package outgoing

import (
	"strings"
	"testing"

	"quorumta/internal/policy/rewrite"
)

// An empty result leaves the address unchanged.
func TestRewritesApplyOnlyToTheirTransport(t *testing.T) {
	s := &store{content: content}
	r := &Rules{Rewrites: rewriting(t, "", `address.domain == "corp.example" ? "outside@new.example" : ""`)}
	r.Rewrites[0].In, r.Rewrites[0].Transports = rewrite.Headers|rewrite.EnvelopeFrom, []string{"smtp"}
	for transport, changed := range map[string]bool{"smtp": true, "boxes": false} {
		l := s.letter()
		l.From.Local, l.From.Domain, l.Transport = "a", "corp.example", transport
		f, got := prepare(t, r, l)
		if (f.From.String() == "outside@new.example") != changed || strings.Contains(got, "<outside@new.example>") != changed {
			t.Errorf("transport %s: sender %s, want sender and header rewritten: %v\n%s", transport, f.From, changed, got)
		}
		l = s.letter()
		l.From.Local, l.From.Domain, l.Transport = "a", "other.example", transport
		if f, _ := prepare(t, r, l); f.From.String() != "a@other.example" {
			t.Errorf("transport %s: sender = %s, want a@other.example unchanged", transport, f.From)
		}
	}
}
