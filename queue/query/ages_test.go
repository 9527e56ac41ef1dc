package query

import (
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// TestMessagesAreCountedByAge: open recipients stand in the column of their messages' age, under
// what they are counted by.
func TestMessagesAreCountedByAge(t *testing.T) {
	inBubble(t, func(t *testing.T, n *nodes) {
		accept := func(k byte, from string, domains ...string) {
			id := mail.NewMessageID(time.Now(), 1, [5]byte{k})
			e := mail.Envelope{From: mail.Address{Local: "a", Domain: from}}
			for _, d := range domains {
				e.Recipients = append(e.Recipients, mail.Recipient{Address: mail.Address{Local: "b", Domain: d}})
			}
			n.fold(id, &event.Accepted{ID: id, Envelope: e, Size: 1, Content: []byte("x")})
		}
		accept(1, "shop.example", "old.example", "new.example")
		time.Sleep(22 * time.Hour) // of virtual time
		accept(2, "shop.example", "New.example")
		time.Sleep(5 * time.Minute)
		accept(3, "bank.example", "new.example")
		for who, asker := range map[string]*Asker{"with a replica": n.a, "without one": n.b} {
			all, err := asker.CountChosen(t.Context(), Selection{}, ByDomain)
			if err != nil || all.Total != 3 || all.Due != 3 || len(all.Groups) != 2 {
				t.Fatalf("%s: %+v, %v", who, all, err)
			}
			if g := all.Groups[0]; g.Name != "new.example" || g.Ages != (Ages{1, 1, 9: 1}) {
				t.Errorf("%s: %+v", who, g)
			}
		}
		some, err := n.a.CountChosen(t.Context(), Selection{Domain: "new.example", Sender: "shop.example", OlderThan: time.Hour}, BySender)
		if err != nil || some.Total != 1 || len(some.Groups) != 1 || some.Groups[0].Name != "a@shop.example" || some.Groups[0].Ages != (Ages{9: 1}) {
			t.Errorf("of one domain: %+v, %v", some, err)
		}
		if _, err := n.a.CountChosen(t.Context(), Selection{}, "colour"); err == nil {
			t.Error("counted by what there is not")
		}
	})
}

// TestManyMessagesAreCountedInParts: one answer of a shard is bounded, and all are counted once.
func TestManyMessagesAreCountedInParts(t *testing.T) {
	inBubble(t, func(t *testing.T, n *nodes) {
		for k := range maxCounted + 1 {
			n.accept(k)
		}
		if part, err := n.a.serveAges(t.Context(), agesRequest{Shard: 1}); err != nil || !part.More || part.Totals.Total != maxCounted {
			t.Errorf("one answer: %+v, %v", part, err)
		}
		if all, err := n.a.CountChosen(t.Context(), Selection{}, ByHost); err != nil || all.Total != maxCounted+1 || all.Groups[0].Ages[0] != maxCounted+1 {
			t.Errorf("all: %+v, %v", all, err)
		}
	})
}

// TestBusyLeaderIsInReach: a leader that needs long for each message is counted and listed whole, and
// its shard is not reported as one without a leader.
func TestBusyLeaderIsInReach(t *testing.T) {
	inBubble(t, func(t *testing.T, n *nodes) {
		const messages = 100
		for k := range messages {
			n.accept(k)
		}
		slow := func(string) (func(*state.Message) (bool, error), error) {
			return func(*state.Message) (bool, error) {
				time.Sleep(queryTimeout / 10) // of virtual time
				return true, nil
			}, nil
		}
		n.a.o.Filter, n.b.o.Filter = slow, slow
		all, err := n.b.CountChosen(t.Context(), Selection{If: "slow"}, ByDomain)
		if err != nil || all.Total != messages || len(all.Stale) > 0 {
			t.Errorf("counted %d, without a leader %v: %v", all.Total, all.Stale, err)
		}
		page, err := n.b.List(t.Context(), Selection{If: "slow"}, "", maxListed)
		if err != nil || len(page.Messages) != messages || len(page.Stale) > 0 {
			t.Errorf("listed %d, without a leader %v: %v", len(page.Messages), page.Stale, err)
		}
	})
}
