package breaker

import (
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
)

// A session keeps the settings with which it began, so it can still refuse mail when others have recovered.
func TestOutdatedSessionBouncesNothing(t *testing.T) {
	ok := mail.Reply{Code: 250}
	refusal := mail.Reply{Code: 554, Enhanced: "5.7.1", Text: "Relay access denied"}
	for _, kind := range []event.ErrorKind{event.ErrorSender, event.ErrorRecipient} {
		for others, wantWait := range map[mail.Reply]bool{refusal: true, ok: false, {}: false} {
			now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
			b := New(func() time.Time { return now }, func() {})
			// attempt judges a reply, in a session that gives othersReply for all other recipients.
			attempt := func(user string, reply, othersReply mail.Reply) (wait bool) {
				now = now.Add(time.Second)
				e := Envelope{mail.Address{Local: "app", Domain: "corp.example"}, mail.Address{Local: user, Domain: "else.example"}}
				r := Result{ID: mail.MessageID(user), Envelope: e, QueuedEnvelope: e, Reply: reply, Kind: kind, Rejected: reply.Permanent()}
				tx := Transaction{StartedAt: now, Results: []Result{r}}
				b.Judge(&tx, func(probed Envelope) mail.Reply {
					if probed == e {
						return reply
					}
					return othersReply
				})
				return tx.Results[0].MustWait
			}
			attempt("before", ok, ok)
			if !attempt("ann", refusal, refusal) {
				t.Fatal("the recipient bounced during the outage")
			}
			attempt("after", ok, ok)
			if wait := attempt("ann", refusal, others); wait != wantWait {
				t.Errorf("%v, and other recipients get %q: Wait = %v, want %v", kind, others, wait, wantWait)
			}
		}
	}
}
