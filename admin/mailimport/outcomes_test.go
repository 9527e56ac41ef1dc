package mailimport

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

var (
	outcomesNoon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	id           = mail.NewMessageID(outcomesNoon, 1, [5]byte{})
)

func recipient(name string) mail.Recipient {
	return mail.Recipient{Address: mail.Address{Local: name, Domain: "b.example"}}
}

func apply(t *testing.T, rows *state.MemoryRows, events ...event.Event) {
	t.Helper()
	entry := event.Entry{Term: 1, Groups: []event.Group{{ID: id, At: outcomesNoon, Events: events}}}
	if r := state.Apply(rows, rows, 1, 1, entry)[0]; r != state.Applied {
		t.Fatalf("applying %v: %v", events, r)
	}
}

// members returns the recipients that a name expands to. Names of up to two letters are aliases.
func members(name string) []string {
	if len(name) > 2 {
		return []string{name}
	}
	return append(members(name+"x"), members(name+"y")...)
}

// owed returns the mailboxes that a copy would still deliver to.
func owed(rows *state.MemoryRows) (names []string) {
	if m, ok := state.Load(rows, id); ok {
		for _, r := range m.Recipients {
			if r.Phase.IsQueued() {
				names = append(names, members(r.Address.Local)...)
			}
		}
	}
	slices.Sort(names)
	return names
}

// advance expands and delivers random recipients. With edits, an operator also adds and replaces some.
func advance(t *testing.T, random *rand.Rand, rows *state.MemoryRows, edits bool) {
	for range random.IntN(25) {
		m, ok := state.Load(rows, id)
		if !ok {
			return
		}
		count := uint32(len(m.Recipients))
		n := random.Uint32N(count)
		name := m.Recipients[n].Address.Local
		if !m.Recipients[n].Phase.IsQueued() {
			continue
		}
		switch {
		case random.IntN(60) == 0:
			apply(t, rows, &event.Removed{By: "op"})
		case edits && random.IntN(4) == 0:
			added := event.Addition{Recipient: recipient(strings.Repeat("n", int(count))), Replaces: (n + 1) * random.Uint32N(2)}
			apply(t, rows, &event.Edited{Add: []event.Addition{added}, ExpectedCount: count})
		case len(name) <= 2:
			apply(t, rows, &event.Expanded{Recipient: n, Children: []event.Child{{Recipient: recipient(name + "x")}, {Recipient: recipient(name + "y")}}})
		default:
			apply(t, rows, &event.Claimed{Number: m.Attempts + 1, Recipients: []uint32{n}})
			apply(t, rows, &event.Delivered{Recipients: []uint32{n}, Attempt: event.Attempt{Number: m.Attempts + 1}})
		}
	}
}

// An older copy catches up with a newer one. Of two copies that have diverged, a mailbox is owed the message only
// if both owe it. Merging again changes nothing.
func TestMergeLeavesWhatEveryCopyOwes(t *testing.T) {
	for seed := range uint64(1000) {
		random := rand.New(rand.NewPCG(seed, 0))
		diverged := seed%2 == 0
		ours := &state.MemoryRows{}
		apply(t, ours, &event.Accepted{ID: id, Envelope: mail.Envelope{Recipients: []mail.Recipient{recipient("a"), recipient("bb"), recipient("ccc")}}})
		if !diverged {
			advance(t, random, ours, true)
		}
		theirs := ours.Clone()
		advance(t, random, theirs, !diverged)
		want := owed(theirs)
		if diverged {
			advance(t, random, ours, false)
			want = slices.DeleteFunc(want, func(name string) bool { return !slices.Contains(owed(ours), name) })
		}
		history, _ := state.History(theirs, id)
		if m, ok := state.Load(ours, id); ok {
			if changes := MergeOutcomes(m, outcomeEvents(history, nil)); changes != nil {
				apply(t, ours, changes...)
			}
			queued := slices.ContainsFunc(m.Recipients, func(r state.Recipient) bool { return r.Phase.IsQueued() })
			if queued != (len(want) > 0) {
				t.Fatalf("seed %d: queued = %t, but %v are owed the message", seed, queued, want)
			}
		}
		if got := owed(ours); !slices.Equal(got, want) {
			t.Fatalf("seed %d: the message is owed to %v, want %v", seed, got, want)
		}
		if m, ok := state.Load(ours, id); ok && MergeOutcomes(m, outcomeEvents(history, nil)) != nil {
			t.Fatalf("seed %d: a second merge changes the message", seed)
		}
	}
}
