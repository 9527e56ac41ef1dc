package queue_test

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// listeners note who tells what of which message.
type listeners struct {
	mu   sync.Mutex
	told map[mail.MessageID][]string
}

func (l *listeners) record(node string, records []state.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range records {
		if r.Event.Kind() == event.KindAccepted {
			l.told[r.ID] = append(l.told[r.ID], node)
		}
	}
}

// of are the nodes that have told of a message's arrival.
func (l *listeners) of(id mail.MessageID) []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.told[id])
}

// A message that its leader did not live to apply is told by who takes over.
func TestTheHeirTellsWhatTheDeadLeaderCannot(t *testing.T) {
	heard := listeners{told: map[mail.MessageID][]string{}}
	(&world{names: []string{"n1", "n2", "n3"}, shards: 1, tell: heard.record}).run(t, func(t *testing.T, w *world) {
		_, dead := w.office(1)
		first := w.submit(dead, 1)
		time.Sleep(time.Second) // of virtual time: the others have applied it, and know who leads
		for _, name := range w.names {
			if name != dead.name {
				w.net.CutOneWay(name, dead.name) // they get the message, and cannot say so
			}
		}
		if _, err := w.trySubmit(dead, 10); !errors.Is(err, queue.ErrUnsettled) {
			t.Fatalf("err = %v, want ErrUnsettled", err)
		}
		w.kill(dead.name)
		w.net.Heal()
		w.within(40*time.Second, "an heir tells of it", func() bool {
			heard.mu.Lock()
			defer heard.mu.Unlock()
			return len(heard.told) == 2
		})
		time.Sleep(5 * time.Second) // of virtual time: for who would tell it again
		for id, by := range heard.told {
			if len(by) != 1 || (by[0] == dead.name) != (id == first) {
				t.Errorf("%s was told by %v, and %s is dead", id, by, dead.name)
			}
		}
	})
}

// Where leads move while mail comes in, each message is told once.
func TestEachMessageIsToldOnceWhileLeadsMove(t *testing.T) {
	heard := listeners{told: map[mail.MessageID][]string{}}
	(&world{names: []string{"n1", "n2", "n3"}, shards: 1, tell: heard.record}).run(t, func(t *testing.T, w *world) {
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
			_, holder := w.office(1)
			next := w.names[(slices.Index(w.names, holder.name)+1)%3]
			w.transfer(holder, 1, next)
		}
		submitting.Wait()
		time.Sleep(5 * time.Second) // of virtual time
		for _, id := range all {
			if by := heard.of(id); len(by) != 1 {
				t.Errorf("%s was told by %v", id, by)
			}
		}
	})
}
