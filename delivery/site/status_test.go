package site

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// queuedFor returns a queued message with one recipient.
func queuedFor(local string) *state.Message {
	return &state.Message{
		Accepted:   event.Accepted{ID: mail.MessageID(local)},
		Recipients: []state.Recipient{{Address: mail.Address{Local: local, Domain: "a.example"}}},
	}
}

func TestUndeliveredRecipientsAreCountedUntilADelivery(t *testing.T) {
	s := newSet(&network{}).Site(target(route.TLSTry), Origin{})
	unknown := Undelivered{Permanent: true, Mailbox: true, Failure: Failure{Kind: event.ErrorRecipient, Reply: mail.Reply{Code: 550, Enhanced: "5.1.1"}}}
	blocked := Undelivered{Permanent: true, Failure: Failure{Kind: event.ErrorRecipient, Reply: mail.Reply{Code: 550, Enhanced: "5.7.1"}}}
	for _, u := range []Undelivered{unknown, unknown, unknown, blocked, blocked} {
		s.RecordFailure(queuedFor("ann"), 0, u)
	}
	if o := s.Status().Outcomes; o.Undelivered != 3 || len(o.Replies) != 2 || o.Replies[0].Count != 2 || o.Replies[1].Count != 3 {
		t.Errorf("Outcomes = %+v, want the unknown mailbox counted once, and two kinds of reply", o)
	}
	if s.RecordDelivery(); s.Status().Outcomes.Undelivered != 0 {
		t.Errorf("Outcomes after a delivery = %+v, want none undelivered", s.Status().Outcomes)
	}
	for i := range 1000 {
		s.RecordFailure(queuedFor(fmt.Sprint(i)), 0, Undelivered{Failure: Failure{Reply: mail.Reply{Code: i}}})
	}
	if h := &s.history; len(h.Replies) != maxReplies || len(h.waiters) != maxWaiters {
		t.Errorf("the history has %d replies and %d waiters, want %d and %d", len(h.Replies), len(h.waiters), maxReplies, maxWaiters)
	}
}

func TestFailureIsStaleOnceItsCauseHasGone(t *testing.T) {
	refused := Failure{Kind: event.ErrorRefused, Reply: mail.Reply{Text: "dial 192.0.2.1:25: connection refused"}}
	deferWith := func(m *state.Message, reply mail.Reply) {
		m.Recipients[0].LastFailed, m.Recipients[0].Reply = time.Now(), reply
	}
	for name, x := range map[string]struct {
		failure Undelivered
		then    func(*Set, *state.Message)
		stale   bool
	}{
		"deferral not yet committed": {Undelivered{}, func(*Set, *state.Message) {}, false},
		"still deferred":             {Undelivered{}, func(_ *Set, m *state.Message) { deferWith(m, refused.Reply); time.Sleep(2 * failureTTL) }, false},
		"delivered elsewhere":        {Undelivered{}, func(_ *Set, m *state.Message) { m.Recipients[0].Phase = state.Delivered }, true},
		"deferred elsewhere": {Undelivered{}, func(_ *Set, m *state.Message) {
			deferWith(m, mail.Reply{Text: "dial 192.0.2.1:26: connection refused"})
		}, true},
		"taken by another upstream":  {Undelivered{PassedOn: true}, func(_ *Set, m *state.Message) { m.Recipients[0].Phase = state.Delivered }, false},
		"rejected":                   {Undelivered{Permanent: true}, func(*Set, *state.Message) {}, false},
		"rejected long ago":          {Undelivered{Permanent: true}, func(*Set, *state.Message) { time.Sleep(failureTTL) }, true},
		"rejected under old routers": {Undelivered{Permanent: true}, func(s *Set, _ *state.Message) { s.MarkFailuresSuperseded() }, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			set, m := newSet(&network{}), queuedFor("ann")
			s := set.Site(target(route.TLSTry), Origin{})
			x.failure.Failure = refused
			s.RecordFailure(m, 0, x.failure)
			x.then(set, m)
			if got := s.IsStale(func(_ mail.MessageID, n uint32) *state.Recipient { return &m.Recipients[n] }); got != x.stale {
				t.Errorf("%s: Stale() = %v, want %v", name, got, x.stale)
			}
		})
	}
}
