package delivery

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/suspension"
	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/query"
)

// PROTOCOL 59: no operation sends, expands or bounces a message before its release time.
func TestOperationsKeepTheReleaseTime(t *testing.T) {
	action := func(h *testNode, id mail.MessageID, actions ...queue.Action) (err error) {
		for _, a := range actions {
			err = errors.Join(err, h.ApplyAction(h.t.Context(), a, id, "op", ""))
		}
		return err
	}
	change := func(h *testNode, id mail.MessageID, w queue.RecipientEdit) error {
		return h.Edit(h.t.Context(), id, w, "op", "")
	}
	add := func(to string) queue.RecipientEdit { return queue.RecipientEdit{Add: []mail.Address{address(to)}} }
	for name, operate := range map[string]func(*testNode, mail.MessageID) error{
		"retry": func(h *testNode, id mail.MessageID) error { return action(h, id, queue.ActionRetry) },
		"retry all": func(h *testNode, _ mail.MessageID) error {
			n, err := h.ApplyActionToAll(h.t.Context(), queue.ActionRetry, query.Selection{}, "op", "")
			if n != 0 {
				return fmt.Errorf("%d messages were counted as retried", n)
			}
			return err
		},
		"hold, retry, release": func(h *testNode, id mail.MessageID) error {
			return action(h, id, queue.ActionHold, queue.ActionRetry, queue.ActionRelease)
		},
		"add":            func(h *testNode, id mail.MessageID) error { return change(h, id, add("2@there.example")) },
		"add unroutable": func(h *testNode, id mail.MessageID) error { return change(h, id, add("2@nowhere.example")) },
		"replace": func(h *testNode, id mail.MessageID) error {
			return change(h, id, queue.RecipientEdit{Replace: []queue.Replacement{{Old: address("1@there.example"), New: address("2@there.example")}}})
		},
		"hold, add, release": func(h *testNode, id mail.MessageID) error {
			return errors.Join(action(h, id, queue.ActionHold), change(h, id, add("2@there.example")), action(h, id, queue.ActionRelease))
		},
		"reroute, retry": func(h *testNode, id mail.MessageID) error {
			return errors.Join(h.Reroute(h.t.Context(), id, []string{"there.example"}, "op", ""), action(h, id, queue.ActionRetry))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := open(t, nil)
				dest, senders := h.remote("there.example"), h.remote("sender.example")
				release := time.Now().Add(2 * time.Minute).UTC().Truncate(time.Millisecond)
				id := h.submit(func(s *intake.Submission) { s.ReleaseAt = release }, "1@there.example")
				if err := operate(h, id); err != nil {
					t.Error(err)
				}
				time.Sleep(time.Until(release) - time.Second)
				m, history, err := h.Show(t.Context(), id)
				if err != nil || m == nil || len(dest.got())+len(senders.got()) > 0 || len(history) > 6 {
					t.Fatalf("want no activity before the release time; history: %s (%v)", h.history(id), err)
				}
				for _, r := range m.Recipients {
					if r.Phase.IsQueued() && !r.Due.Equal(release) {
						t.Errorf("%s is due at %v, want %v", r.Address, r.Due, release)
					}
				}
				time.Sleep(2 * time.Second)
				if len(dest.got()) != 1 {
					t.Errorf("want one delivery after the release time; history: %s", h.history(id))
				}
			})
		})
	}
}

// "sendmail -odq" followed by "sendmail -q" delivers.
func TestRetrySendsQueueOnlyMail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		dest := h.remote("there.example")
		h.submit(func(s *intake.Submission) {
			s.ReleaseAt, s.Rules = time.Now().Add(time.Hour), []string{event.QueueOnlyMarker}
		}, "1@there.example")
		time.Sleep(time.Minute)
		eachOnce(t, 0, dest)
		if n, err := h.ApplyActionToAll(t.Context(), queue.ActionRetry, query.Selection{}, "op", ""); n != 1 || err != nil {
			t.Fatalf("OperateAll(retry) = %d, %v; want 1, nil", n, err)
		}
		time.Sleep(time.Second)
		eachOnce(t, 1, dest)
	})
}

// PROTOCOL 59: whatever state two upstreams are in, neither is offered a message in a loop, and a
// message that the suspended one could take is delivered when the suspension ends.
func TestUpstreamsAreNotTriedInALoop(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	states := []string{"suspended", "down", "421 4.3.2 busy", "451 4.3.0 later", "550 5.7.1 spam", relayDenied}
	for _, a := range states {
		for _, b := range states {
			t.Run(a+", "+b, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { checkUpstreams(t, a, b) })
			})
		}
	}
}

func checkUpstreams(t *testing.T, states ...string) {
	h, first, second := twoProviders(t)
	const suspended = time.Minute
	var offers atomic.Int64
	deliverable := 0
	h.submitMany(0, 1) // waits for a leader
	h.waitEmpty()
	for i, name := range []string{"first.example", "second.example"} {
		switch state := states[i]; state {
		case "suspended":
			deliverable = 1
			if err := h.SetEntry(t.Context(), suspension.Key(suspension.SubjectSite, name), "", time.Now().Add(suspended)); err != nil {
				t.Fatal(err)
			}
		case "down":
			h.remote(name).change(func(r *remote) { r.refuse = true })
		default:
			h.remote(name).change(func(r *remote) {
				r.toMail = func(string) string { offers.Add(1); return state }
			})
		}
	}
	time.Sleep(10 * time.Second) // idle connections close
	id := h.submit(func(s *intake.Submission) { s.Envelope.From = mail.Address{} }, "1@there.example")
	time.Sleep(suspended - 15*time.Second)
	limit := int64(2) // one offer each
	if all := strings.Join(states, ""); strings.Contains(all, "421") || strings.Contains(all, "down") {
		limit *= 4 // a probe that any upstream answers causes a retry, once in flushPause
	}
	if slices.Contains(states, relayDenied) || slices.Contains(states, "550 5.7.1 spam") {
		limit += 6 // one sample by the circuit breaker, and two probes after each attempt
	} else if slices.Contains(states, "451 4.3.0 later") {
		limit += 2 // one sample
	}
	if story := h.history(id); offers.Load() > limit || deliverable > 0 && strings.Contains(story, "failed") {
		t.Errorf("%d offers, want at most %d and no failure while an upstream is suspended; history: %s", offers.Load(), limit, story)
	}
	time.Sleep(15 * time.Second)
	if story := h.history(id); strings.Count(story, "delivered") != deliverable {
		t.Errorf("history after the suspension = %q, want %d deliveries; received by %v", story, deliverable, recipientsAt(first, second))
	}
}
