package queue_test

import (
	"bytes"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/state"
	"quorumta/test/sim"
)

// listeners records which nodes report the acceptance of each message.
type listeners struct {
	mu       sync.Mutex
	notified map[mail.MessageID][]string
}

func (l *listeners) record(node string, records []state.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range records {
		if r.Event.Kind() == event.KindAccepted {
			l.notified[r.ID] = append(l.notified[r.ID], node)
		}
	}
}

// reportersOf returns the nodes that reported the message's acceptance.
func (l *listeners) reportersOf(id mail.MessageID) []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.notified[id])
}

// If a leader dies before applying a message, its successor reports the message.
func TestSuccessorReportsRecordsOfDeadLeader(t *testing.T) {
	subscribers := listeners{notified: map[mail.MessageID][]string{}}
	(&world{names: []string{"n1", "n2", "n3"}, shards: 1, onRecords: subscribers.record}).run(t, func(t *testing.T, w *world) {
		_, dead := w.awaitLeader(1)
		first := w.submit(dead, 1)
		time.Sleep(time.Second) // virtual time: let the others apply it and learn the leader
		// The others receive the entry but cannot acknowledge it. Blocking their responses any earlier could block one
		// that the leader awaits before it sends the entry.
		hasEntry := map[string]bool{}
		for _, name := range w.names {
			w.net.Delay(name, func(s sim.Sent) time.Duration {
				if s.From == dead.name && bytes.Contains(s.Data, []byte("b.example")) {
					hasEntry[s.To] = true
				}
				if s.To == dead.name && hasEntry[s.From] {
					return time.Hour
				}
				return 0
			})
		}
		if _, err := w.trySubmit(dead, 10); !errors.Is(err, intake.ErrCommitUnknown) {
			t.Fatalf("err = %v, want ErrCommitUnknown", err)
		}
		w.kill(dead.name)
		w.net.Heal()
		w.within(40*time.Second, "the successor to report it", func() bool {
			subscribers.mu.Lock()
			defer subscribers.mu.Unlock()
			return len(subscribers.notified) == 2
		})
		time.Sleep(5 * time.Second) // virtual time: allow for duplicate reports
		for id, by := range subscribers.notified {
			if len(by) != 1 || (by[0] == dead.name) != (id == first) {
				t.Errorf("%s was reported by %v, want exactly one report, from the old leader %s only for the first message", id, by, dead.name)
			}
		}
	})
}

// Each message is reported once while leadership moves.
func TestEachMessageIsReportedOnceDuringLeadershipTransfers(t *testing.T) {
	subscribers := listeners{notified: map[mail.MessageID][]string{}}
	(&world{names: []string{"n1", "n2", "n3"}, shards: 1, onRecords: subscribers.record}).run(t, func(t *testing.T, w *world) {
		var all []mail.MessageID
		var submitting sync.WaitGroup
		submitting.Go(func() {
			for i := range 300 {
				id, err := w.trySubmit(w.nodes[w.names[i%3]], 10)
				if err != nil {
					t.Error(err)
				}
				all = append(all, id)
			}
		})
		for range 6 {
			_, holder := w.awaitLeader(1)
			next := w.names[(slices.Index(w.names, holder.name)+1)%3]
			w.transfer(holder, 1, next)
		}
		submitting.Wait()
		time.Sleep(5 * time.Second) // virtual time
		for _, id := range all {
			if by := subscribers.reportersOf(id); len(by) != 1 {
				t.Errorf("%s was reported by %v, want exactly one node", id, by)
			}
		}
	})
}
