package queue_test

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/intake"
	"quorumta/queue/query"
	"quorumta/queue/state"
	"quorumta/test/sim"
)

// stalls unblocks the simulated disks when virtual time stalls.
var stalls sim.StallResolver

// submitDuring submits a message through m every 50 ms while unwell runs, and returns the IDs.
func (w *world) submitDuring(m *member, unwell func()) (acceptedIDs []mail.MessageID) {
	var mu sync.Mutex // guards taken
	var waiting sync.WaitGroup
	over := make(chan struct{})
	waiting.Go(func() {
		for n := 0; ; n++ {
			select {
			case <-over:
				return
			case <-time.After(50 * time.Millisecond):
			}
			waiting.Go(func() {
				start := time.Now()
				err := m.queue.AwaitReady(w.t.Context())
				var id mail.MessageID
				if err == nil {
					id, err = w.trySubmit(m, 10)
				}
				if elapsed := time.Since(start); err != nil || elapsed > 5*time.Second {
					w.t.Errorf("submitting message %d = %v after %v, want success within 5s", n, err, elapsed)
				}
				mu.Lock()
				defer mu.Unlock()
				acceptedIDs = append(acceptedIDs, id)
			})
		}
	})
	unwell()
	close(over)
	waiting.Wait()
	return acceptedIDs
}

// checkAcceptedOnce checks that the cluster has accepted exactly the messages in taken.
func (w *world) checkAcceptedOnce(m *member, acceptedIDs []mail.MessageID) {
	w.t.Helper()
	var accepted []mail.MessageID
	if err := m.queue.EachRecord(w.t.Context(), "", false, func(r state.Record) bool {
		accepted = append(accepted, r.ID)
		return true
	}); err != nil {
		w.t.Fatal(err)
	}
	slices.Sort(accepted)
	slices.Sort(acceptedIDs)
	if !slices.Equal(accepted, acceptedIDs) {
		w.t.Errorf("%d messages are accepted, and clients were told of %d", len(accepted), len(acceptedIDs))
	}
}

// A node with a hung disk still accepts mail, because the other nodes store it.
func TestNodeWithHungDiskAcceptsMail(t *testing.T) {
	stalls.InSubprocess(t, func() {
		inWorld(t, func(t *testing.T, w *world) {
			time.Sleep(5 * time.Second) // virtual time: let each node lead a shard
			m := w.nodes["n1"]
			acceptedIDs := w.submitDuring(m, func() {
				time.Sleep(time.Second)
				m.disk.Hang()
				time.Sleep(8 * time.Second)
				m.disk.Resume()
				time.Sleep(3 * time.Second)
			})
			w.checkAcceptedOnce(w.nodes["n2"], acceptedIDs)
		})
	})
}

// A node that briefly cannot reach a leader makes its clients wait instead of rejecting them.
func TestClientsWaitForALeader(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		time.Sleep(5 * time.Second) // virtual time: let each node lead a shard
		m := w.nodes["n1"]
		w.net.Pause(m.name)
		time.Sleep(10 * time.Second)
		acceptedIDs := w.submitDuring(m, func() {
			time.Sleep(time.Second)
			w.net.Resume(m.name)
			time.Sleep(3 * time.Second)
		})
		w.checkAcceptedOnce(w.nodes["n2"], acceptedIDs)
	})
}

// Operations give up after one election timeout, however many shards are affected and even if nothing matches.
func TestOperationsFailSoonWithoutQuorum(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		time.Sleep(5 * time.Second) // virtual time: let each node lead a shard
		var id mail.MessageID
		for _, m := range w.nodes {
			var err error
			if id, err = w.trySubmit(m, 10); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Second)
		w.kill("n2")
		w.kill("n3")
		q := w.nodes["n1"].queue
		retryAll := func(s query.Selection) error {
			_, err := q.ApplyActionToAll(t.Context(), queue.ActionRetry, s, "op", "")
			return err
		}
		for i, operate := range []func() error{
			func() error { return retryAll(query.Selection{}) },
			func() error { return retryAll(query.Selection{Domain: "none.example"}) },
			func() error { return q.ApplyAction(t.Context(), queue.ActionHold, id, "op", "") },
		} {
			start := time.Now()
			if err := operate(); !errors.Is(err, intake.ErrUnavailable) || time.Since(start) > 15*time.Second {
				t.Errorf("operation %d = %v after %v of virtual time, want ErrUnavailable within 15s", i, err, time.Since(start))
			}
		}
	})
}
