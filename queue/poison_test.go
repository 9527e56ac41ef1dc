package queue_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/intake"
)

// submitUndecodable submits a message whose log entry no replica can decode.
func (w *world) submitUndecodable(m *member) error {
	u, err := m.queue.Begin(w.t.Context(), nil, nil, func(id mail.MessageID) []byte { return []byte(id) })
	if err != nil {
		w.t.Fatal(err)
	}
	_, err = u.Commit(intake.Submission{Envelope: mail.Envelope{
		From:       mail.Address{Local: "from", Domain: "a.example"},
		Recipients: []mail.Recipient{{Address: mail.Address{Local: "to", Domain: "b.example"}}},
		Return:     99,
	}})
	return err
}

// PROTOCOL 22: a client that repeats a submission which cannot be applied stops only the first shard, even
// through nodes without a replica of it. Other mail with the same addresses is accepted.
func TestRepeatedPoisonSubmissionStopsOneShard(t *testing.T) {
	inWorldWithWait(t, []string{"n1", "n2", "n3", "n4", "n5"}, 5, 5*time.Second, func(t *testing.T, w *world) {
		_, first := w.awaitLeader(1)
		if w.submitUndecodable(first) == nil {
			t.Fatal("the submission was accepted")
		}
		for _, name := range w.names {
			refusal := w.submitUndecodable(w.nodes[name])
			if !errors.Is(refusal, intake.ErrUnavailable) && !errors.Is(refusal, intake.ErrCommitUnknown) {
				t.Errorf("retry through %s = %v, want a temporary failure", name, refusal)
			}
			if _, err := w.trySubmit(w.nodes[name], 600<<10); err != nil {
				t.Errorf("other mail through %s: %v", name, err)
			}
		}
		var stopped []uint16
		for _, m := range w.nodes {
			for _, s := range m.node.Status() {
				if s.Stopped != "" && !slices.Contains(stopped, s.ID) {
					stopped = append(stopped, s.ID)
				}
			}
		}
		if len(stopped) != 1 {
			t.Errorf("stopped shards = %v, want one", stopped)
		}
	})
}
