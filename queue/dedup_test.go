package queue_test

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/intake"
)

// submitOnce submits a message with deduplication.
func (w *world) submitOnce(m *member, content string) (mail.MessageID, error) {
	e := mail.Envelope{
		From:       mail.Address{Local: "from", Domain: "a.example"},
		Recipients: []mail.Recipient{{Address: mail.Address{Local: "to", Domain: "b.example"}}},
	}
	fingerprint := intake.NewFingerprint("login ann", &e, "<1@a.example>")
	u, err := m.queue.Begin(w.t.Context(), fingerprint, nil, func(id mail.MessageID) []byte { return []byte(id) })
	if err != nil {
		return "", err
	}
	if _, err := io.Copy(io.MultiWriter(u, fingerprint), strings.NewReader(content)); err != nil {
		u.Abort()
		return "", err
	}
	return u.Commit(intake.Submission{Envelope: e})
}

// spread makes each node lead one shard, so that two shards still accept mail when a node dies.
func (w *world) spread() {
	w.t.Helper()
	for i, name := range w.names {
		w.within(30*time.Second, name+" leads a shard", func() bool {
			_, holder := w.awaitLeader(uint16(i + 1))
			if holder.name != name {
				_ = holder.node.Transfer(w.t.Context(), uint16(i+1), name) // the target may not have caught up yet
			}
			return holder.name == name
		})
	}
}

// A resubmitted message, small or large, gets its original ID on every node, even after a failover. After
// its removal it is a new message, whose own resubmissions are deduplicated.
func TestResubmissionGetsOriginalID(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.spread()
		first := map[string]mail.MessageID{}
		again := func(stage string) {
			t.Helper()
			for content, want := range first {
				for _, name := range w.running() {
					if id, err := w.submitOnce(w.nodes[name], content); err != nil || id != want {
						t.Errorf("%s: submitOnce at %s with %d bytes = %s, %v, want ID %s", stage, name, len(content), id, err, want)
					}
				}
			}
		}
		for _, content := range []string{"a", "b", strings.Repeat("c", 600<<10)} {
			id, err := w.submitOnce(w.nodes["n1"], content)
			if err != nil {
				t.Fatal(err)
			}
			first[content] = id
		}
		if first["a"] == first["b"] {
			t.Error("two different messages got the same ID")
		}
		again("at once")
		if n, err := w.nodes["n2"].queue.Count(t.Context()); err != nil || n.Total != uint64(len(first)) {
			t.Errorf("Count() = %+v, %v, want one message per distinct content", n, err)
		}
		_, leader := w.awaitLeader(first["a"].Shard())
		for _, content := range []string{"b", strings.Repeat("c", 600<<10)} {
			if err := leader.queue.ApplyAction(t.Context(), queue.ActionRemove, first[content], "op", "test"); err != nil {
				t.Fatal(err)
			}
			id, err := w.submitOnce(w.nodes["n2"], content)
			if err != nil || id == first[content] {
				t.Fatalf("after the removal of %s, submitOnce = %s, %v, want a new ID", first[content], id, err)
			}
			first[content] = id
		}
		w.kill(leader.name)
		again("after the death of its leader")
	})
}

// A message submitted to all nodes at once is queued once, even if a node dies meanwhile.
func TestConcurrentSubmissionsAreDeduplicated(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.spread()
		const messages = 60
		var mu sync.Mutex
		reported := map[string][]mail.MessageID{}
		var submitting sync.WaitGroup
		for i := range messages {
			content := fmt.Sprint("message ", i)
			for _, name := range w.names {
				submitting.Go(func() {
					id, err := w.submitOnce(w.nodes[name], content)
					mu.Lock()
					defer mu.Unlock()
					if err == nil {
						reported[content] = append(reported[content], id)
					} else if name != "n3" {
						t.Errorf("submitOnce(%s) at %s: %v", content, name, err)
					}
				})
			}
			if i == messages/2 {
				w.kill("n3")
			}
			time.Sleep(10 * time.Millisecond)
		}
		submitting.Wait()
		for content, ids := range reported {
			if slices.Sort(ids); ids[0] != ids[len(ids)-1] {
				t.Errorf("%s got the IDs %v, want a single ID", content, ids)
			}
		}
		w.within(10*time.Second, "each is there once", func() bool {
			n, err := w.nodes["n1"].queue.Count(t.Context())
			return err == nil && n.Total == messages
		})
	})
}

// A node misses the commit of a message and replies 451. If another client gets a 250 for the same message,
// before or after that is resolved, the message must stay queued.
func TestAcknowledgedDuplicateIsNotWithdrawn(t *testing.T) {
	for _, early := range []bool{true, false} {
		t.Run(fmt.Sprint(early), func(t *testing.T) { resubmitAfter451(t, early) })
	}
}

func resubmitAfter451(t *testing.T, early bool) {
	inWorldWithWait(t, []string{"n1", "n2", "n3"}, 1, 2*time.Second, func(t *testing.T, w *world) {
		time.Sleep(5 * time.Second) // virtual time: let leadership settle
		_, leader := w.awaitLeader(1)
		deaf := w.nodes["n1"]
		if deaf == leader {
			deaf = w.nodes["n2"]
		}
		w.net.PartitionOneWay(leader.name, deaf.name)
		if id, err := w.submitOnce(deaf, "x"); !errors.Is(err, intake.ErrCommitUnknown) {
			t.Fatalf("submitOnce() on the partitioned node = %s, %v, want ErrUnsettled", id, err)
		}
		var first mail.MessageID
		again := func() {
			id, err := w.submitOnce(leader, "x")
			if err != nil || first != "" && id != first {
				t.Errorf("submitOnce() = %s, %v, want the first ID %s", id, err, first)
			}
			first = id
		}
		if early {
			again()
		}
		w.net.Heal()
		time.Sleep(10 * time.Second) // virtual time: let the other node resolve the outcome
		again()
		n, err := leader.queue.Count(t.Context())
		if kinds := w.kinds(leader, first); err != nil || n.Total != 1 || !slices.Equal(kinds, []event.Kind{event.KindAccepted}) {
			t.Errorf("Count() = %+v, %v with history %v, want one message with only an Accepted event", n, err, kinds)
		}
		o, _ := w.awaitLeader(1)
		if _, err := o.Claim(t.Context(), first, []uint32{0}); err != nil {
			t.Errorf("Claim() = %v, want the message to be deliverable", err)
		}
	})
}
