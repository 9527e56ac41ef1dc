package event

import (
	"testing"

	"quorumta/mail"
)

// Every message has an owner, also if an older version stored it, and derived mail inherits it.
func TestOwner(t *testing.T) {
	api := Client{IP: "192.0.2.1", Login: "shop", Listener: "api"}
	for _, c := range []struct {
		want string
		a    Accepted
	}{
		{"billing", Accepted{AssignedApplication: mail.NamedApplication("billing"), Application: Application{Name: "shop"}, Client: api}},
		{"shop", Accepted{Application: Application{Name: "shop"}, Client: api}},
		{"shop", Accepted{Resent: ResendOrigin{OriginalID: "x"}, Client: api}},
		{"login:shop", Accepted{Client: Client{IP: "192.0.2.1", Login: "Shop"}}},
		{"login:root", Accepted{Client: Client{Login: "root"}}},
		{"client:192.0.2.1", Accepted{Client: Client{IP: "192.0.2.1"}}},
		{"system:relay", Accepted{Cause: "x"}},
	} {
		c.a.ID, c.a.Envelope.From = "id", mail.Address{Local: "a", Domain: "x.example"}
		if got := c.a.Owner().String(); got != c.want {
			t.Errorf("Owner() of %+v = %s, want %s", c.a, got, c.want)
		}
		for how, want := range map[Derivation]string{AsDSN: c.want, AsResend: c.want, AsJournal: "system:relay"} {
			visible := how == AsResend && c.a.IsVisibleTo(want)
			if d := c.a.Derive(how, Accepted{}); d.Owner().String() != want || d.IsVisibleTo(want) != visible {
				t.Errorf("derivation %d of a message of %s belongs to %s, want %s and visible to API keys: %t", how, c.want, d.Owner(), want, visible)
			}
		}
	}
}
