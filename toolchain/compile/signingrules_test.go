package compile

import (
	"log/slog"
	"net/netip"
	"path/filepath"
	"testing"

	"quorumta/mail"
	"quorumta/policy"
)

// A list of clients that was generated covers later clients too, and one that was written by hand stays as it is.
func TestGeneratedSigningRuleCoversLaterClients(t *testing.T) {
	dir := t.TempDir()
	writeKey(t, filepath.Join(dir, "key.pem"), 1024, 0o600)
	const always = `message.report || client.login != ""`
	for clients, isGenerated := range map[string]bool{
		always: true,
		always + " || client.ip in nets.trusted || message.application in applications": true,
		always + " || client.ip in nets.office":                                         false,
		"client.ip in nets.trusted":                                                     false,
	} {
		f := load(t, dir, `nets: {trusted: [10.1.0.0/16], office: [10.2.0.0/16]}
dkim: [{name: k, if: 'from.domain == "corp.example" && (`+clients+`)', domain: '"corp.example"', selector: '"s"', key: '"key.pem"'}]
`)
		r, err := Outgoing(f, NewSigningKeyCache(slog.New(slog.DiscardHandler)), nil)
		if err != nil {
			t.Fatal(err)
		}
		s := r.Signers[0]
		later := &policy.Input{ClientIP: netip.MustParseAddr("10.3.0.1"), Author: func() mail.Address { return mail.Address{Local: "ann", Domain: "corp.example"} }}
		if signs, err := s.If.Eval(later); err != nil || signs != isGenerated || s.OwnAuthorsOnly != isGenerated {
			t.Errorf("%s: matches a later client: %t, %v; only own mail: %t; want %t", clients, signs, err, s.OwnAuthorsOnly, isGenerated)
		}
	}
}
