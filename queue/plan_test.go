package queue

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"quorumta/internal/formatversion"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/query"
	"quorumta/queue/search/syntax"
	"quorumta/queue/state"
)

// must fails the test if err is not nil.
func (h *testQueue) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

// deferTwo queues a message for a@gone.example and b@stay.example, which different hosts have deferred for an hour.
func (h *testQueue) deferTwo() mail.MessageID {
	h.t.Helper()
	id := h.submit([]byte("x\r\n"), "a@gone.example", "b@stay.example")
	for n, name := range []string{"gone", "stay"} {
		attempt := event.Attempt{Host: "mx." + name + ".example", Reply: mail.Reply{Code: 450, Text: name + " busy"}}
		deferred := &event.Deferred{Recipients: []uint32{uint32(n)}, Attempt: attempt, Error: event.ErrorRecipient, Due: h.clock.Now().Add(time.Hour)}
		h.must(h.CommitOutcome(h.t.Context(), Outcome{ID: id, Events: []event.Event{deferred}}))
	}
	return id
}

// describeRecipients returns the state and the routing override of each recipient of a queued message.
func (h *testQueue) describeRecipients(id mail.MessageID) string {
	h.t.Helper()
	m, err := h.QueuedMessage(h.t.Context(), id)
	h.must(err)
	var list []string
	for n := range m.Recipients {
		r := &m.Recipients[n]
		name := r.Phase.String()
		switch {
		case r.Phase.IsQueued() && (m.Suspended || state.IsPaused(r)):
			name = "restored"
		case r.Phase.IsQueued() && m.Held:
			name = "held"
		case r.Phase == state.Pending && r.Due.After(h.clock.Now().Add(time.Minute)):
			name = "deferred"
		}
		list = append(list, name+strings.Join(append([]string{""}, m.HostsOf(uint32(n))...), ">"))
	}
	return strings.Join(list, " ")
}

// changeAll applies a change, and returns its effects.
func (h *testQueue) changeAll(c Change, s query.Selection) (effects []Effect) {
	h.t.Helper()
	c.By = "op"
	h.must(h.ChangeAll(h.t.Context(), c, s, func(e Effect) { effects = append(effects, e) }))
	return effects
}

func TestChangeIsRestrictedToSelectedRecipients(t *testing.T) {
	reroute := Change{Action: ActionReroute, Hosts: []string{"new"}}
	for _, level := range []int{formatversion.Released, formatversion.Newest} {
		h := open(t, 1, Options{FormatVersion: func() int { return level }})
		h.awaitLeader()
		for _, c := range []struct {
			whole, change Change // whole is applied to the whole message first
			before, after string
		}{
			{Change{}, Change{Action: ActionRemove}, "", "removed deferred"},
			{Change{}, Change{Action: ActionHold}, "deferred deferred", "held deferred"},
			{Change{}, Change{Action: ActionRetry}, "deferred deferred", "pending deferred"},
			{Change{}, reroute, "deferred deferred", "deferred>new deferred"},
			{reroute, Change{Action: ActionReroute}, "deferred>new deferred>new", "deferred deferred>new"},
			{Change{Action: ActionHold}, Change{Action: ActionRelease}, "held held", "deferred held"},
		} {
			for _, selection := range []string{"", "to:a@gone.example", "host:mx.gone.example", `reply:"gone busy"`, "gone.example"} {
				s := query.Selection{Domain: "gone.example"}
				if selection != "" {
					q, err := syntax.Parse(selection, time.Now())
					h.must(err)
					s = query.Selection{Query: &q}
				}
				id := h.deferTwo()
				if c.whole.Action != "" {
					h.changeAll(c.whole, query.Selection{})
				}
				effects := h.changeAll(c.change, s)
				if got := h.describeRecipients(id); got != c.after || len(effects) != 1 ||
					effects[0].SkipReason != "" || fmt.Sprint(effects[0].Recipients) != "[0]" {
					t.Errorf("version %d, %+v for %q: recipients are %q with %+v, want %q", level, c.change, selection, got, effects, c.after)
				}
				h.changeAll(Change{Action: ActionRemove}, query.Selection{Sender: effects[0].Message.Accepted.Envelope.From.String()})
				if _, err := h.QueuedMessage(t.Context(), id); err == nil {
					t.Fatal("a removal by sender has left a recipient")
				}
			}
		}
	}
}

// openWithExpressions opens a queue whose filter knows a few expressions about the recipients of deferTwo.
func openWithExpressions(t *testing.T) *testQueue {
	filter := func(text string) (query.Condition, error) {
		return func(m *state.Message, whole query.RecipientCounts) (bool, error) {
			several := max(len(m.Recipients), whole.Addresses) > 1
			gone := m.Recipients[0].Address.Domain == "gone.example"
			if text == "fails for one" && !gone {
				return false, errors.New("index out of range")
			}
			return map[string]bool{
				"gone": gone, "several": several, "several and gone": several && gone, "both": len(m.Recipients) > 1, "fails for one": true,
			}[text], nil
		}, nil
	}
	h := open(t, 1, Options{CompileFilter: filter, Retention: retain(Retention{Failed: time.Hour})})
	h.awaitLeader()
	return h
}

func TestExpressionSelectsRecipients(t *testing.T) {
	h := openWithExpressions(t)
	id := h.deferTwo()
	const unchanged = "deferred deferred"
	for expr, want := range map[string]string{
		"gone": "held deferred", "several": "held held", "several and gone": "held deferred", "both": unchanged, "fails for one": unchanged,
	} {
		effects := h.changeAll(Change{Action: ActionHold}, query.Selection{If: expr})
		if got := h.describeRecipients(id); got != want || len(effects) != 1 || (effects[0].SkipReason == SkippedInseparable) != (want == unchanged) {
			t.Errorf("after a hold for %q, recipients are %q with the effects %+v, want %q", expr, got, effects, want)
		}
		h.must(h.ApplyAction(t.Context(), ActionRemove, id, "op", ""))
		id = h.deferTwo()
	}
}

func TestExpressionSelectsRecipientsToResend(t *testing.T) {
	h := openWithExpressions(t)
	s := submission("a@gone.example", "b@stay.example")
	s.OwnClient = true
	id, err := h.commit(s)
	h.must(err)
	failed := &event.Failed{Recipients: []uint32{0, 1}, Error: event.ErrorRecipient}
	h.must(h.CommitOutcome(t.Context(), Outcome{ID: id, Events: []event.Event{failed}}))
	for expr, want := range map[string]int{"several": 2, "several and gone": 1, "both": 0} {
		var effects []ResendEffect
		resend := BulkResend{Query: query.RetainedQuery{ID: id, Selection: query.Selection{If: expr}}, By: "op", DryRun: true}
		h.must(h.ResendAll(t.Context(), resend, nil, func(e ResendEffect) { effects = append(effects, e) }))
		if len(effects) != 1 || len(effects[0].Original.Recipients) != want || (effects[0].SkipReason == SkippedInseparable) != (want == 0) {
			t.Errorf("a resend for %q has the effects %+v, want %d recipients", expr, effects, want)
		}
	}
}

func TestRestoredMailIsResumedForSelectedRecipients(t *testing.T) {
	for name, pause := range map[string]func(mail.MessageID) event.Group{
		"restored": func(mail.MessageID) event.Group {
			return event.Group{Events: []event.Event{&event.Suspended{By: "restore"}}}
		},
		"imported": func(id mail.MessageID) event.Group {
			return event.Group{ID: id, Events: []event.Event{state.ImportHold("", "")}}
		},
	} {
		h := open(t, 1, Options{})
		leader := h.awaitLeader()
		id := h.deferTwo()
		h.must(leader.ProposeOne(t.Context(), pause(id)).Err)
		h.changeAll(Change{Action: ActionResume}, query.Selection{Restored: true, Domain: "gone.example"})
		h.changeAll(Change{Action: ActionRelease}, query.Selection{})
		if got := h.describeRecipients(id); got != "deferred restored" {
			t.Errorf("%s: recipients are %q, want only the first resumed", name, got)
		}
		h.must(h.Resume(t.Context(), "op"))
		if got := h.describeRecipients(id); got != "deferred deferred" {
			t.Errorf("%s: recipients are %q, want both resumed", name, got)
		}
	}
}
