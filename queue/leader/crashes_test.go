package leader

import (
	"slices"
	"testing"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// failOver replaces the shard's leader with that of the next term.
func (s *shard) failOver() {
	s.leader.End()
	s.running.Wait()
	s.term++
	s.leader = New(s.leader.opt, 1, s.term)
}

// crash lets an earlier process of n1 claim the message and vanish, and returns the message afterward.
func (s *shard) crash(id mail.MessageID, boot uint64) *state.Message {
	s.t.Helper()
	m, _ := s.leader.Message(id)
	s.do(id, &event.Claimed{Number: m.Attempts + 1, Recipients: []uint32{0}, By: event.Process{Node: "n1", Boot: boot}})
	s.failOver()
	s.leader.ResolveOrphanedClaims(s.t.Context())
	m, _ = s.leader.Message(id)
	return m
}

func TestRepeatedCrashesQuarantineMessage(t *testing.T) {
	unclaimed := func(s *shard, id mail.MessageID, boot uint64) *state.Message {
		s.do(id, s.leader.CrashEvents(id, []uint32{0}, event.Process{Node: "n2", Boot: boot})...)
		m, _ := s.leader.Message(id)
		return m
	}
	for name, crash := range map[string]func(*shard, mail.MessageID, uint64) *state.Message{"claimed": (*shard).crash, "unclaimed": unclaimed} {
		t.Run(name, func(t *testing.T) {
			s := newShard(t)
			id := s.accept("x")
			for i, want := range []Suspicion{NotSuspect, Suspect, LastChance} {
				m := crash(s, id, uint64(10+i))
				delayed := m.Recipients[0].Due.After(s.leader.Now())
				if got := s.leader.Suspicion(m); got != want || m.Held || delayed != (want != NotSuspect) {
					t.Fatalf("after %d crashes: suspicion %d, held %t, delayed %t; want suspicion %d", i+1, got, m.Held, delayed, want)
				}
			}
			expect := func(when string, want ...mail.MessageID) {
				t.Helper()
				if got := s.leader.Quarantined(); !slices.Equal(got, want) {
					t.Fatalf("Quarantined() %s = %v, want %v", when, got, want)
				}
			}
			crash(s, id, 20)
			expect("after the fourth crash", id)
			s.failOver()
			s.leader.findQuarantined(t.Context())
			expect("after a failover", id)
			s.do(id, &event.Released{By: "op"})
			expect("after a release")
			s.leader.opt.HoldInDoubt = true
			crash(s, id, 21)
			expect("after one more crash", id)
		})
	}
}

// Three processes that keep losing contact have not crashed, however often that happens.
func TestPartitionsDoNotQuarantineMessage(t *testing.T) {
	s := newShard(t)
	id := s.accept("x")
	for i := range uint64(12) {
		if s.crash(id, 10+i%3).Held {
			t.Fatalf("the message is held after %d partitions", i+1)
		}
	}
}

func TestBrokenConnectionsAreNotCrashes(t *testing.T) {
	s := newShard(t)
	id := s.accept("x")
	for n := uint32(1); n <= quarantineAfterCrashes; n++ {
		by := event.Process{Node: "n2", Boot: uint64(n)}
		s.do(id, &event.Claimed{Number: n, Recipients: []uint32{0}, By: by})
		s.do(id, &event.InDoubt{Number: n, Recipients: []uint32{0}, By: by, Term: s.term})
		s.failOver()
	}
	if m, _ := s.leader.Message(id); s.leader.Suspicion(m) != NotSuspect {
		t.Error("the message is suspected of causing crashes")
	}
}

func TestCleanRestartsAreNotCrashes(t *testing.T) {
	s := newShard(t)
	id := s.accept("x")
	for n := uint32(1); n <= quarantineAfterCrashes; n++ {
		by := event.Process{Node: "n2", Boot: uint64(n)}
		s.do(id, &event.Claimed{Number: n, Recipients: []uint32{0}, By: by})
		s.failOver()
		s.do(id, &event.InDoubt{Number: n, Recipients: []uint32{0}, By: by, Term: s.term - 1},
			&event.Deferred{Recipients: []uint32{0}, Attempt: event.Attempt{Node: "n2", Transport: "smtp"}, Due: s.leader.Now()})
	}
	if s.crash(id, 10).Held {
		t.Error("one crash has quarantined the message")
	}
}
