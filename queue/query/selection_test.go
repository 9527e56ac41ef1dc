package query

import (
	"strings"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/search/syntax"
	"quorumta/queue/state"
)

// A leader that would ignore a filter is never asked to apply it.
func TestOlderLeaderGetsNoNewFilter(t *testing.T) {
	query := &syntax.Query{Terms: []syntax.Term{{Kind: syntax.Subject, Text: "other"}}}
	for _, s := range []Selection{{Login: "other"}, {EncryptionKey: "0123456789abcdef"}, {Query: query}, {Scope: &syntax.Scope{}}} {
		inBubble(t, func(t *testing.T, n *nodes) {
			n.accept(1)
			n.old = true
			if page, err := n.b.List(t.Context(), Selection{Sender: "<>"}, "", 10); err != nil || len(page.Messages) != 1 {
				t.Errorf("List() with a released filter = %+v, %v, want the message", page, err)
			}
			_, listed := n.b.List(t.Context(), s, "", 10)
			_, counted := n.b.CountSelected(t.Context(), s, "")
			for _, err := range []error{listed, counted} {
				if err == nil || !strings.Contains(err.Error(), "n1 runs an older version") {
					t.Errorf("%+v without a replica: %v, want an error that names the old node", s, err)
				}
			}
			if found, _ := n.b.Search(t.Context(), syntax.Query{Scope: &syntax.Scope{}}, "", 10); len(found.Messages) > 0 || len(found.Missing) == 0 {
				t.Errorf("Search() with a scope = %+v, want it to report the shard as missing", found)
			}
			n.leader = "n3"
			if page, err := n.a.List(t.Context(), s, "", 10); err != nil || len(page.Messages)+len(page.Stale) > 0 {
				t.Errorf("%+v on a follower = %+v, %v, want a current result without messages", s, page, err)
			}
		})
	}
}

func TestBlankNameIsNoWildcard(t *testing.T) {
	for _, s := range []Selection{{Domain: "."}, {Domain: "@"}, {Domain: " "}, {Sender: "@"}, {Login: "@"}, {If: " "}, {Query: &syntax.Query{}}} {
		if s.Validate() == nil {
			t.Errorf("%+v is valid, want an error", s)
		}
	}
}

// One recipient is being delivered, so the message as a whole is not pending.
func TestPendingMatchesPerRecipient(t *testing.T) {
	now, m := time.Now(), &state.Message{Recipients: make([]state.Recipient, 2)}
	busy, later := &m.Recipients[0], &m.Recipients[1]
	busy.Address, busy.Phase = mail.Address{Local: "a", Domain: "busy.example"}, state.InFlight
	later.Address, later.Due, later.Tries = mail.Address{Local: "b", Domain: "later.example"}, now.Add(time.Hour), 1
	a := new(Client)
	a.o.CompileFilter = func(text string) (Condition, error) {
		return func(*state.Message, RecipientCounts) (bool, error) { return text == "(yes)", nil }, nil
	}
	for s, want := range map[Selection]bool{
		{If: PendingIf("")}: true, {If: PendingIf("yes")}: true, {If: PendingIf("no")}: false, {If: pendingFilter}: false,
		{If: PendingIf(""), Domain: "later.example"}: true, {If: PendingIf(""), Domain: "busy.example"}: false,
	} {
		matches, err := a.compile(s, now)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := matches(m, nil); got != want || err != nil {
			t.Errorf("%+v selects the message: %v, %v; want %v", s, got, err, want)
		}
	}
}
