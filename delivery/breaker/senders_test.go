package breaker

import (
	"slices"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
)

func TestRefusesOtherSendersOnlyAfterAProbe(t *testing.T) {
	ok := mail.Reply{Code: 250}
	rejection := mail.Reply{Code: 554, Enhanced: "5.7.1", Text: "No"}
	deferral := mail.Reply{Code: 451, Enhanced: "4.3.0", Text: "No"}
	for _, known := range [][]string{nil, {"app"}, {"ann"}, {"ann", "app"}} {
		for _, x := range []struct{ own, others mail.Reply }{{rejection, rejection}, {rejection, ok}, {deferral, deferral}, {deferral, ok}} {
			now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
			b := New(func() time.Time { return now }, func() {})
			otherRefused := false
			attempt := func(sender, user string, reply mail.Reply) mail.Address {
				now = now.Add(time.Second)
				e := Envelope{mail.Address{Local: sender, Domain: "corp.example"}, mail.Address{Local: user, Domain: "else.example"}}
				r := Result{ID: mail.MessageID(user), Envelope: e, QueuedEnvelope: e, Reply: reply, Kind: event.ErrorRecipient, Rejected: reply.Permanent()}
				b.Judge(&Transaction{StartedAt: now, Results: []Result{r}}, func(probed Envelope) mail.Reply {
					if probed.From == e.From {
						return reply
					}
					otherRefused = !x.others.Positive()
					return x.others
				})
				return e.From
			}
			for _, sender := range known {
				attempt(sender, "friend-of-"+sender, ok)
			}
			from := attempt("app", "customer", x.own)
			certain := x.own.Permanent() || !slices.Contains(known, "app")
			if got := b.RefusesOtherSenders(from, x.own); got != (otherRefused && certain) {
				t.Errorf("after mail from %v, with the replies %v: RefusesOtherSenders() = %t", known, x, got)
			}
		}
	}
}
