package query

import (
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/search/syntax"
	"quorumta/queue/state"
)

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
