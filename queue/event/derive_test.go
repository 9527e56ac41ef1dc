package event

import (
	"testing"
	"time"

	"quorumta/mail"
)

func TestDerive(t *testing.T) {
	origin := &Accepted{ID: "origin", Due: time.Unix(1e9, 0)}
	origin.Envelope = mail.Envelope{From: mail.Address{Local: "ann", Domain: "a.example"}, RequireTLS: true}
	for _, derivation := range []Derivation{AsDSN, AsJournal, AsResend} {
		d := origin.Derive(derivation, Accepted{})
		if !d.Envelope.RequireTLS || d.Cause+d.Resent.OriginalID != origin.ID || d.Journal != (derivation == AsJournal) {
			t.Errorf("Derive(%d) = %+v, want RequireTLS, a link to the origin, and Journal only for a journal report", derivation, d)
		}
		if scheduled := d.NotBefore().Equal(origin.Due); scheduled != (derivation == AsResend) {
			t.Errorf("derivation %d has the release time %v", derivation, d.NotBefore())
		}
	}
	origin.HeaderID = doubleBounceIDPrefix + "forged@a.example>" // has no effect with a sender
	bounce := origin.Derive(AsDSN, Accepted{HeaderID: "<1@us.example>"})
	double := bounce.Derive(AsDSN, Accepted{HeaderID: "<2@us.example>"})
	if bounce.IsDoubleBounce() || !double.IsDoubleBounce() || double.Derive(AsDSN, Accepted{}) != nil {
		t.Errorf("the chain does not end at the double bounce: %q, %q", bounce.HeaderID, double.HeaderID)
	}
	if double.Derive(AsJournal, Accepted{}) == nil {
		t.Error("a client can evade journaling with a Message-ID")
	}
}
