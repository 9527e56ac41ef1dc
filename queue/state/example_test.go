package state_test

import (
	"fmt"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
	"quorumta/queue/state/memory"
)

// A message survives the death of the leader that is delivering it. Every replica applies the same log, so the next
// leader finds the unfinished attempt in its own state.
func Example() {
	var rows memory.Rows // one replica of a shard
	var index uint64     // of the last log entry
	now := time.Date(2030, time.January, 1, 12, 0, 0, 0, time.UTC)
	id := mail.NewMessageID(now, 1, [5]byte{})

	// commit applies an event, as each replica does once a quorum has stored it.
	commit := func(term uint64, e event.Event) {
		index++
		entry := event.Entry{Term: term, Groups: []event.Group{{ID: id, At: now, Events: []event.Event{e}}}}
		results := state.Apply(&rows, &rows, index, term, entry)
		counts := state.Count(&rows)
		fmt.Printf("term %d: %v (%v); %d queued, %d in flight\n", term, e.Kind(), results[0], counts.Messages, counts.InFlight)
	}

	// In term 1, n1 leads. It accepts the message, and records a claim before it connects to the next hop.
	content := []byte("Subject: On battery\r\n\r\nThe power has failed.\r\n")
	envelope := mail.Envelope{
		From:       mail.Address{Local: "ups", Domain: "corp.example"},
		Recipients: []mail.Recipient{{Address: mail.Address{Local: "ops", Domain: "corp.example"}}},
	}
	recipients := []uint32{0} // indexes into the envelope
	commit(1, &event.Accepted{ID: id, Envelope: envelope, Content: content, Size: int64(len(content)), Due: now})
	commit(1, &event.Claimed{Number: 1, Recipients: recipients, By: event.Process{Node: "n1"}})

	// n1 dies, and n2 leads in term 2. It cannot know whether the next hop has the message, so it records the doubt.
	now = now.Add(time.Second)
	var open state.Claim
	state.Claims(&rows, func(c state.Claim) bool {
		open = c
		return false
	})
	fmt.Printf("attempt %d by %s has no outcome\n", open.Number, open.By.Node)
	commit(2, &event.Doubted{Number: open.Number, Recipients: open.Recipients, By: open.By, Term: open.Term, Due: now})

	// n2 tries again. The recipient may get a duplicate, which the doubt in the history explains.
	commit(2, &event.Claimed{Number: 2, Recipients: recipients, By: event.Process{Node: "n2"}})
	commit(2, &event.Delivered{Recipients: recipients, Attempt: event.Attempt{Number: 2, Node: "n2", Reply: mail.Reply{Code: 250}}})

	// Output:
	// term 1: accepted (applied); 1 queued, 0 in flight
	// term 1: claimed (applied); 1 queued, 1 in flight
	// attempt 1 by n1 has no outcome
	// term 2: in_doubt (applied); 1 queued, 0 in flight
	// term 2: claimed (applied); 1 queued, 1 in flight
	// term 2: delivered (applied); 0 queued, 0 in flight
}
