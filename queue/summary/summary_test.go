package summary

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

var now = time.UnixMilli(1_800_000_000_000).UTC()

// generator applies random events to a state machine, which records those that take effect.
type generator struct {
	*rand.Rand
	id    mail.MessageID
	rows  state.MemoryRows
	index uint64
}

func (g *generator) apply(e event.Event) {
	g.index++
	state.Apply(&g.rows, &g.rows, g.index, 1, event.Entry{Term: 1, Groups: []event.Group{{ID: g.id, At: now, Events: []event.Event{e}}}})
}

func (g *generator) newRecipient() mail.Recipient {
	return mail.Recipient{Address: mail.Address{Local: fmt.Sprint("r", g.Uint32()), Domain: "x.example"}}
}

// draw returns an event that may be stale for some or all of its recipients.
func (g *generator) draw(m *state.Message) event.Event {
	count := uint32(len(m.Recipients))
	one := g.Uint32N(count)
	some := []uint32{one}
	if other := g.Uint32N(count); other > one {
		some = append(some, other)
	}
	claimed := slices.DeleteFunc(slices.Clone(some), func(n uint32) bool { return m.Recipients[n].Attempt == 0 })
	someOrAll := some[:g.IntN(2)*len(some)]
	try := event.Attempt{Number: m.Recipients[one].Attempt, Host: "mx"}
	discard := event.Attempt{Number: try.Number, Reply: mail.Reply{Code: 250, Text: event.DiscardText}}
	children := []event.Child{{Recipient: g.newRecipient()}}
	claim := &event.Claimed{Number: m.Attempts + 1, Recipients: some}
	choices := []event.Event{
		claim, claim, claim, claim, claim,
		&event.Delivered{Recipients: []uint32{one}, Attempt: try, OverridesRemoval: true},
		&event.Delivered{Recipients: []uint32{one}, Attempt: discard, OverridesRemoval: true, Dropped: true},
		&event.Failed{Recipients: claimed, Attempt: try},
		&event.Expired{Recipients: some},
		&event.Deferred{Recipients: claimed, Attempt: try, Error: event.ErrorRecipient},
		&event.Returned{Recipients: claimed, Number: try.Number},
		&event.InDoubt{Recipients: claimed, Number: try.Number, Hold: g.IntN(4) == 0},
		&event.Expanded{Recipient: one, Children: children, More: g.IntN(4) == 0},
		&event.Expanded{Recipient: one, IntentionallyEmpty: true, Effect: event.EffectRedundant},
		&event.Expanded{Recipient: one, Router: event.SandboxStep, Children: children, Effect: event.EffectSandboxed},
		&event.Edited{ExpectedCount: count, Drop: some, Add: []event.Addition{{Recipient: g.newRecipient()}}},
		&event.Edited{ExpectedCount: count, Add: []event.Addition{{Recipient: g.newRecipient(), Replaces: one + 1}}},
		&event.Held{Recipients: someOrAll},
		&event.Released{Recipients: someOrAll, KeepRecipientHolds: g.IntN(2) == 0},
		&event.Released{Recipients: some, Exempt: true},
		&event.Bounced{Recipients: some},
		&event.Expanded{Recipient: one, IntentionallyEmpty: true, Effect: event.EffectDropped},
	}
	return choices[g.IntN(len(choices))]
}

func TestSummaryAgreesWithTheStateMachine(t *testing.T) {
	seen := map[State]bool{}
	for seed := range uint64(400) {
		g := &generator{Rand: rand.New(rand.NewPCG(seed, 1)), id: mail.NewMessageID(now, 1, [5]byte{})}
		a := &event.Accepted{ID: g.id, PolicyActions: []event.PolicyAction{{Recipients: []uint32{0}, Hold: seed%2 == 0}}}
		for range 5 {
			a.Envelope.Recipients = append(a.Envelope.Recipients, g.newRecipient())
		}
		g.apply(a)
		for range 40 {
			history, _ := state.History(&g.rows, g.id)
			m := New(history)
			queued, isQueued := state.MessageAt(history, now)
			if isQueued && len(queued.Recipients) != len(m.Recipients) {
				t.Fatalf("seed %d: %d recipients, want %d", seed, len(m.Recipients), len(queued.Recipients))
			}
			for n := range m.Recipients {
				r := &m.Recipients[n]
				seen[r.State] = true
				if !isQueued {
					if r.State.IsQueued() {
						t.Fatalf("seed %d: recipient %d of a completed message is %s", seed, n, r.State)
					}
					continue
				}
				stored := &queued.Recipients[n]
				want := StateOf(queued, n, now)
				isInDoubt := r.State == InDoubt && want == Due && stored.InDoubtCount > 0
				if (r.State != want && !isInDoubt) || r.Address != stored.Address || r.Parent != stored.Parent || r.Caught != stored.Caught {
					t.Fatalf("seed %d, after %#v: recipient %d is %+v, want it %s like %+v", seed, history[len(history)-1].Event, n, r, want, stored)
				}
			}
			if !isQueued {
				break
			}
			g.apply(g.draw(queued))
		}
	}
	for _, s := range States() {
		if !seen[s] && s != Deferred {
			t.Errorf("no recipient was %s, so the histories show too little", s)
		}
	}
}

func TestDoubtsHaveTheirCause(t *testing.T) {
	one := []uint32{0}
	claim := func(number uint32) event.Event { return &event.Claimed{Number: number, Recipients: one} }
	delivered := func(number uint32) event.Event {
		return &event.Delivered{Recipients: one, Attempt: event.Attempt{Number: number}}
	}
	doubt := &event.InDoubt{Number: 1, Recipients: one} // as older versions stored it
	hangUp := &event.Deferred{Recipients: one, Attempt: event.Attempt{Transport: "smtp"}, Error: event.ErrorLost}
	type verdict struct {
		state                          State
		mayBeDelivered, mayBeDuplicate bool
		cause                          Doubt
	}
	for want, events := range map[verdict][]event.Event{
		{InDoubt, false, false, Crash}:        {doubt},
		{InDoubt, false, false, HangUp}:       {doubt, &event.Deferred{Recipients: []uint32{1}, Attempt: event.Attempt{Number: 1}}, hangUp},
		{Delivered, false, true, HangUp}:      {doubt, hangUp, claim(2), delivered(2)},
		{Delivered, false, false, ""}:         {doubt, delivered(1)},
		{Delivered, false, true, Crash}:       {doubt, claim(2), delivered(1)},
		{Delivered, false, true, Resubmitted}: {delivered(1), &event.InDoubt{Recipients: one, Withdrawn: true}},
		{Failed, true, false, Timeout}: {
			&event.InDoubt{Number: 1, Recipients: one, Cause: event.DoubtTimeout}, claim(2), &event.Failed{Recipients: one, Attempt: event.Attempt{Number: 2}},
		},
		{Removed, true, false, Stopped}: {&event.Removed{}},
		{Removed, false, false, ""}:     {&event.Removed{}, &event.Returned{Number: 1, Recipients: one, Late: true}},
	} {
		history := []state.Record{{Event: &event.Accepted{Envelope: mail.Envelope{Recipients: make([]mail.Recipient, 1)}}}, {Event: claim(1)}}
		for _, e := range events {
			history = append(history, state.Record{Event: e})
		}
		r := &New(history).Recipients[0]
		if got := (verdict{r.State, r.MayBeDelivered(), r.MayBeDuplicate(), r.DoubtCause()}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}
