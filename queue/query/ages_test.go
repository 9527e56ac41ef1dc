package query

import (
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Queued recipients are counted in the bucket for their message's age, under their group.
func TestMessagesAreCountedByAge(t *testing.T) {
	inBubble(t, func(t *testing.T, n *nodes) {
		accept := func(k byte, from string, domains ...string) {
			id := mail.NewMessageID(time.Now(), 1, [5]byte{k})
			e := mail.Envelope{From: mail.Address{Local: "a", Domain: from}}
			for _, d := range domains {
				e.Recipients = append(e.Recipients, mail.Recipient{Address: mail.Address{Local: "b", Domain: d}})
			}
			n.apply(id, &event.Accepted{ID: id, Envelope: e, Client: event.Client{Login: from}, Size: 1, Content: []byte("x")})
		}
		accept(1, "shop.example", "old.example", "new.example")
		time.Sleep(22 * time.Hour) // virtual time
		accept(2, "shop.example", "New.example")
		time.Sleep(5 * time.Minute)
		accept(3, "bank.example", "new.example")
		for name, querier := range map[string]*Client{"with a replica": n.a, "without one": n.b} {
			all, err := querier.CountSelected(t.Context(), Selection{}, byDomain)
			if err != nil || all.Total != 3 || all.Due != 3 || len(all.Groups) != 2 {
				t.Fatalf("%s: CountSelected() = %+v, %v, want 3 due messages in 2 groups", name, all, err)
			}
			if g := all.Groups[0]; g.Name != "new.example" || g.Ages != (AgeHistogram{1, 1, 9: 1}) {
				t.Errorf("%s: first group = %+v, want new.example with one recipient each in buckets 0, 1 and 9", name, g)
			}
		}
		owners, err := n.b.CountSelected(t.Context(), Selection{}, byApplication)
		if err != nil || len(owners.Groups) != 2 || owners.Groups[0].Name != "login:shop.example" || owners.Groups[0].Ages.Sum() != 3 {
			t.Errorf("CountSelected() by application = %+v, %v, want 3 recipients of login:shop.example first", owners, err)
		}
		subset, err := n.a.CountSelected(t.Context(), Selection{Domain: "new.example", Sender: "shop.example", OlderThan: time.Hour}, bySender)
		if err != nil || subset.Total != 1 || len(subset.Groups) != 1 ||
			subset.Groups[0].Name != "a@shop.example" || subset.Groups[0].Ages != (AgeHistogram{9: 1}) {
			t.Errorf("CountSelected() for one domain = %+v, %v, want one old recipient under a@shop.example", subset, err)
		}
		if _, err := n.a.CountSelected(t.Context(), Selection{}, "colour"); err == nil {
			t.Error("CountSelected() with an unknown grouping succeeded, want an error")
		}
	})
}

// A shard's response is limited, and paging counts every message once.
func TestManyMessagesAreCountedInParts(t *testing.T) {
	inBubble(t, func(t *testing.T, n *nodes) {
		for k := range maxCounted + 1 {
			n.accept(k)
		}
		if part, err := n.a.serveAges(t.Context(), agesRequest{Shard: 1}); err != nil || !part.More || part.Totals.Total != maxCounted {
			t.Errorf("serveAges() = %+v, %v, want maxCounted messages and More", part, err)
		}
		if all, err := n.a.CountSelected(t.Context(), Selection{}, byHost); err != nil || all.Total != maxCounted+1 || all.Groups[0].Ages[0] != maxCounted+1 {
			t.Errorf("CountSelected() = %+v, %v, want maxCounted+1 messages", all, err)
		}
	})
}

// A slow leader is counted and listed completely, and its shard is not reported as stale.
func TestBusyLeaderIsNotReportedStale(t *testing.T) {
	inBubble(t, func(t *testing.T, n *nodes) {
		const messages = 100
		for k := range messages {
			n.accept(k)
		}
		slow := func(string) (Condition, error) {
			return func(*state.Message, RecipientCounts) (bool, error) {
				time.Sleep(queryTimeout / 10) // virtual time
				return true, nil
			}, nil
		}
		n.a.o.CompileFilter, n.b.o.CompileFilter = slow, slow
		all, err := n.b.CountSelected(t.Context(), Selection{If: "slow"}, byDomain)
		if err != nil || all.Total != messages || len(all.Stale) > 0 {
			t.Errorf("CountSelected() = %d messages, stale %v, %v, want 100 and no stale shards", all.Total, all.Stale, err)
		}
		page, err := n.b.List(t.Context(), Selection{If: "slow"}, "", maxListed)
		if err != nil || len(page.Messages) != messages || len(page.Stale) > 0 {
			t.Errorf("List() = %d messages, stale %v, %v, want 100 and no stale shards", len(page.Messages), page.Stale, err)
		}
	})
}
