package state_test

import (
	"fmt"
	"reflect"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// A message survives the failure of the leader that is delivering it. Every replica applies the same log and gets the
// same results, so the next leader finds the unfinished attempt in its own state.
func Example() {
	var n1, n2 state.MemoryRows // two replicas of a shard
	var index uint64            // of the last log entry
	term := uint64(1)           // Raft's current term
	now := time.Date(2030, time.January, 1, 12, 0, 0, 0, time.UTC)
	id := mail.NewMessageID(now, 1, [5]byte{})

	// commit applies an event on each replica, as happens once a quorum has stored it.
	commit := func(decidedInTerm uint64, e event.Event) {
		index++
		entry := event.Entry{Term: decidedInTerm, Groups: []event.Group{{ID: id, At: now, Events: []event.Event{e}}}}
		result := state.Apply(&n1, &n1, index, term, entry)[0]
		state.Apply(&n2, &n2, index, term, entry)
		counts := state.ReadCounts(&n2)
		fmt.Printf("%v: %v; %d queued, %d in flight; replicas equal: %t\n",
			e.Kind(), result, counts.Messages, counts.InFlight, reflect.DeepEqual(n1.Clone(), n2.Clone()))
	}

	// In term 1, n1 leads. It accepts the message and connects to the next hop. It sends the final dot only after its
	// claim has been committed, so the log knows of every attempt that may have delivered the message.
	content := []byte("Subject: On battery\r\n\r\nThe power has failed.\r\n")
	envelope := mail.Envelope{
		From:       mail.Address{Local: "ups", Domain: "corp.example"},
		Recipients: []mail.Recipient{{Address: mail.Address{Local: "ops", Domain: "corp.example"}}},
	}
	recipients := []uint32{0} // indexes into the envelope
	commit(1, &event.Accepted{ID: id, Envelope: envelope, Content: content, Size: int64(len(content)), Due: now})
	commit(1, &event.Claimed{Number: 1, Recipients: recipients, By: event.Process{Node: "n1"}})

	// n1 freezes, and n2 leads in term 2. It cannot know whether the next hop has the message, so it records the doubt.
	term = 2
	now = now.Add(time.Second)
	var open state.Claim
	state.EachClaim(&n2, func(c state.Claim) bool {
		open = c
		return false
	})
	fmt.Printf("n2 sees that attempt %d by %s has no outcome\n", open.Number, open.By.Node)
	commit(2, &event.InDoubt{Number: open.Number, Recipients: open.Recipients, By: open.By, Term: open.Term, Due: now})

	// n1 wakes up and claims another attempt, as if it still led. Even if that entry reaches the log, every replica
	// rejects it, because it was decided in an earlier term. Without a claim, n1 sends no final dot.
	commit(1, &event.Claimed{Number: 2, Recipients: recipients, By: event.Process{Node: "n1"}})

	// n2 tries again. The recipient may get a duplicate, which the doubt in the history explains.
	commit(2, &event.Claimed{Number: 2, Recipients: recipients, By: event.Process{Node: "n2"}})
	commit(2, &event.Delivered{Recipients: recipients, Attempt: event.Attempt{Number: 2, Node: "n2", Reply: mail.Reply{Code: 250}}})

	// Output:
	// accepted: applied; 1 queued, 0 in flight; replicas equal: true
	// claimed: applied; 1 queued, 1 in flight; replicas equal: true
	// n2 sees that attempt 1 by n1 has no outcome
	// in_doubt: applied; 1 queued, 0 in flight; replicas equal: true
	// claimed: late; 1 queued, 0 in flight; replicas equal: true
	// claimed: applied; 1 queued, 1 in flight; replicas equal: true
	// delivered: applied; 0 queued, 0 in flight; replicas equal: true
}
