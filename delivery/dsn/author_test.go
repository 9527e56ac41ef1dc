package dsn

import (
	"slices"
	"strings"
	"testing"

	"quorumta/mail"
)

func TestAuthorIsInASignedDomain(t *testing.T) {
	for signed, want := range map[string]string{
		"":                              "mx1.corp.example",
		"example other.example":         "mx1.corp.example",
		"mx1.corp.example corp.example": "mx1.corp.example",
		"corp.example ops.example":      "corp.example",
		"ops.example":                   "ops.example",
	} {
		b := builder()
		b.Hostname, b.Postmaster = "mx1.corp.example", address("desk@ops.example")
		b.IsSigned = func(a mail.Address) bool { return slices.Contains(strings.Fields(signed), a.Domain) }
		if got := b.Author().String(); got != "MAILER-DAEMON@"+want {
			t.Errorf("with keys for %q, Author() = %s, want it at %s", signed, got, want)
		}
	}
}
