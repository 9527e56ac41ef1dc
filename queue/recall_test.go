package queue_test

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/queue/intake"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

// deliver claims and sends the node's due messages until stop is closed.
func (m *member) deliver(stop <-chan struct{}, sent func(mail.MessageID)) {
	for {
		m.mu.Lock()
		leaders := slices.Collect(func(yield func(*leader.Leader) bool) {
			for _, o := range m.leaders {
				if !yield(o) {
					return
				}
			}
		})
		m.mu.Unlock()
		for _, o := range leaders {
			for _, row := range o.Due(state.DueRow{}, time.Now(), 1000) {
				if c, err := o.BeginClaim(row.ID, []uint32{0}, leader.ClaimOptions{}); err == nil {
					if c, err := c.Wait(o.Context(), 0); err == nil && o.CheckFence(c) == nil {
						sent(row.ID)
					}
				}
			}
		}
		select {
		case <-stop:
			return
		case <-time.After(time.Millisecond):
		}
	}
}

// A leader stops responding after committing messages without acknowledging them, and a successor takes over
// just as the submitter gives up. Every reply to a client must be true.
func TestMessageDeferredDuringFailoverIsNotSent(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	for _, heirGoesOn := range []time.Duration{2800 * time.Millisecond, 3 * time.Second, 3200 * time.Millisecond, 3400 * time.Millisecond} {
		t.Run(heirGoesOn.String(), func(t *testing.T) { giveUpDuringFailover(t, heirGoesOn) })
	}
}

func giveUpDuringFailover(t *testing.T, heirGoesOn time.Duration) {
	inWorldWithWait(t, []string{"n1", "n2", "n3"}, 1, 2*time.Second, func(t *testing.T, w *world) {
		time.Sleep(5 * time.Second) // virtual time: let leadership settle
		_, leader := w.awaitLeader(1)
		others := slices.DeleteFunc(slices.Clone(w.names), func(n string) bool { return n == leader.name })
		submitter, successor := w.nodes[others[0]], w.nodes[others[1]]
		var mu sync.Mutex
		sent := map[mail.MessageID]bool{}
		stop := make(chan struct{})
		var running sync.WaitGroup
		for _, m := range []*member{submitter, successor} {
			running.Go(func() {
				m.deliver(stop, func(id mail.MessageID) {
					mu.Lock()
					defer mu.Unlock()
					sent[id] = true
				})
			})
		}
		w.net.PartitionOneWay(leader.name, submitter.name)
		var submitting sync.WaitGroup
		accepted, refused := map[mail.MessageID]bool{}, map[mail.MessageID]bool{}
		for range 100 {
			submitting.Go(func() {
				var generated mail.MessageID
				id, err := w.submitNoting(submitter, &generated)
				mu.Lock()
				defer mu.Unlock()
				switch {
				case err == nil:
					accepted[id] = true
				case errors.Is(err, intake.ErrCommitUnknown), errors.Is(err, intake.ErrUnavailable):
					refused[generated] = true
				default:
					t.Error(err)
				}
			})
			time.Sleep(10 * time.Millisecond)
		}
		w.net.Pause(leader.name)
		w.net.Pause(successor.name)
		time.Sleep(heirGoesOn)
		w.net.Resume(successor.name)
		submitting.Wait()
		time.Sleep(20 * time.Second) // virtual time: let all deliveries finish
		w.net.Resume(leader.name)
		w.net.Heal()
		close(stop)
		running.Wait()
		t.Logf("%d accepted, %d refused, %d sent", len(accepted), len(refused), len(sent))
		for id := range refused {
			if sent[id] {
				t.Errorf("%s was refused and sent", id)
			}
		}
		for id := range accepted {
			if !sent[id] {
				t.Errorf("%s was accepted and not sent", id)
			}
		}
	})
}

// submitNoting submits a message and stores its latest ID in drawn, since a failure returns none.
func (w *world) submitNoting(m *member, generated *mail.MessageID) (mail.MessageID, error) {
	u, err := m.queue.Begin(w.t.Context(), nil, nil, func(id mail.MessageID) []byte {
		*generated = id
		return []byte(id)
	})
	if err != nil {
		return "", err
	}
	if _, err := u.Write([]byte("x")); err != nil {
		u.Abort()
		return "", err
	}
	return u.Commit(intake.Submission{Envelope: mail.Envelope{
		From:       mail.Address{Local: "from", Domain: "a.example"},
		Recipients: []mail.Recipient{{Address: mail.Address{Local: "to", Domain: "b.example"}}},
	}})
}
