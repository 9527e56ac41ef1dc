package queue_test

import (
	"bytes"
	"io"
	"slices"
	"sync"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/intake"
	"quorumta/queue/state"
)

// submitJournaled submits a message of the given size with a journal report. drawn receives the ID of every
// report that is started.
func (w *world) submitJournaled(m *member, size int, onID func(report mail.MessageID)) (mail.MessageID, error) {
	u, err := m.queue.Begin(w.t.Context(), nil, nil, func(id mail.MessageID) []byte { return []byte(id) })
	if err != nil {
		return "", err
	}
	if _, err := u.Write(bytes.Repeat([]byte("x"), size)); err != nil {
		u.Abort()
		return "", err
	}
	to := func(local string) mail.Envelope {
		return mail.Envelope{Recipients: []mail.Recipient{{Address: mail.Address{Local: local, Domain: "b.example"}}}}
	}
	return u.Commit(intake.Submission{Envelope: to("to"), Journal: &intake.Journal{
		Envelope: to("archive"),
		Frame: func(report, message mail.MessageID) intake.Frame {
			onID(report)
			return intake.Frame{Before: []byte(message + "["), After: []byte("]")}
		},
	}})
}

// A leader dies while messages and journal reports are in transit. Every accepted message, on any shard, must
// have a complete report, and no report may lack its message.
func TestJournalReportIsCommittedWithItsMessage(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.spread()
		m := w.nodes["n1"]
		for shard := range uint16(3) {
			if _, holder := w.awaitLeader(shard + 1); holder == m {
				w.transfer(m, shard+1, "n2")
			}
		}
		var mu sync.Mutex
		sizes, started := map[mail.MessageID]int{}, 0
		var submitting sync.WaitGroup
		for i, size := range slices.Repeat([]int{10, 200 << 10, 600 << 10}, 4) {
			submitting.Go(func() {
				id, err := w.submitJournaled(m, size, func(mail.MessageID) {
					mu.Lock()
					defer mu.Unlock()
					if started++; started == 5 {
						w.net.Pause("n2")
					}
				})
				mu.Lock()
				defer mu.Unlock()
				if err == nil {
					sizes[id] = size
				}
			})
			time.Sleep(time.Duration(i) * time.Millisecond)
		}
		submitting.Wait()
		w.kill("n2")
		for id, size := range sizes {
			o, _ := w.awaitLeader(id.Shard())
			message, _ := o.Message(id)
			r, _, err := o.Content(message.Accepted.JournalReport)
			if err != nil {
				t.Fatal(err)
			}
			want := string(id+"["+id) + string(bytes.Repeat([]byte("x"), size)) + "]"
			if text, err := io.ReadAll(r); err != nil || string(text) != want {
				t.Errorf("the report on %s has %d bytes instead of %d: %v", id, len(text), len(want), err)
			}
		}
		w.within(time.Minute, "the queue has the messages and their reports alone", func() bool {
			n, err := m.queue.Count(t.Context())
			return err == nil && int(n.Total) == 2*len(sizes)
		})
		if len(sizes) < 8 {
			t.Errorf("%d of 12 messages were accepted, want at least 8", len(sizes))
		}
	})
}

// The submitter misses the commit and replies 451. The journal report must wait with its message and be
// withdrawn with it.
func TestAJournalReportIsWithdrawnWithItsMessage(t *testing.T) {
	inWorldWithWait(t, []string{"n1", "n2", "n3"}, 1, 2*time.Second, func(t *testing.T, w *world) {
		time.Sleep(5 * time.Second) // virtual time: let leadership settle
		first, leader := w.awaitLeader(1)
		others := slices.DeleteFunc(slices.Clone(w.names), func(n string) bool { return n == leader.name })
		submitter := w.nodes[others[0]]
		w.net.PartitionOneWay(leader.name, submitter.name)
		var report mail.MessageID
		refused := make(chan error)
		go func() {
			_, err := w.submitJournaled(submitter, 10, func(id mail.MessageID) { report = id })
			refused <- err
		}()
		w.within(time.Second, "both are on record", func() bool { return len(first.Due(state.DueRow{}, time.Now(), 10)) == 2 })
		w.net.Pause(leader.name)
		w.net.Pause(others[1])
		if err := <-refused; err == nil {
			t.Fatal("submitJournaled() succeeded, want an error")
		}
		w.net.Resume(others[1])
		successor, m := w.awaitLeader(1, leader.name)
		w.within(time.Minute, "both are withdrawn", func() bool {
			if r, open := successor.Message(report); open && successor.IsDeliverable(r, nil) {
				t.Fatal("the journal report is deliverable before its message is confirmed")
			}
			n, err := m.queue.Count(t.Context())
			return err == nil && n.Total == 0
		})
		w.net.Resume(leader.name)
		w.net.Heal()
	})
}
