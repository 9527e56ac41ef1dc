package availability

import (
	"fmt"
	"time"

	"quorumta/bench/sink"
)

// Result compares the relays in one event.
type Result struct {
	Event       string `json:"event"`
	Description string `json:"description"`
	// Load is the host's one-minute load average after the event.
	Load    float64 `json:"load"`
	Cluster Tally   `json:"cluster"`
	Postfix Tally   `json:"postfix"`
}

// Tally counts what became of the messages that were sent to one relay.
type Tally struct {
	Sent int `json:"sent"`
	// Refused counts the messages without a 250 reply for the impatient client, and RefusedWithLongTimeout those without one
	// for the client that waits 60 seconds for each reply.
	Refused                int `json:"refused"`
	RefusedWithLongTimeout int `json:"refused_patient"`
	// SentAfterCommand counts the messages that were sent after the operator's command had returned, if the event has one,
	// and RefusedAfterCommand those of them that count as Refused.
	SentAfterCommand    int `json:"sent_after_command,omitempty"`
	RefusedAfterCommand int `json:"refused_after_command,omitempty"`
	// Lost counts the messages with a 250 reply, however late, that did not arrive.
	Lost int `json:"lost"`
	// Duplicated counts the messages that arrived more than once.
	Duplicated int `json:"duplicated"`
	// DelaySeconds is the longest time from a client's connection attempt to the arrival of its message.
	DelaySeconds float64 `json:"delay_seconds"`
}

// Add adds the counts of other to t, and keeps the longer delay.
func (t *Tally) Add(other Tally) {
	t.Sent += other.Sent
	t.Refused += other.Refused
	t.RefusedWithLongTimeout += other.RefusedWithLongTimeout
	t.SentAfterCommand += other.SentAfterCommand
	t.RefusedAfterCommand += other.RefusedAfterCommand
	t.Lost += other.Lost
	t.Duplicated += other.Duplicated
	t.DelaySeconds = max(t.DelaySeconds, other.DelaySeconds)
}

// String implements fmt.Stringer.
func (t Tally) String() string {
	text := fmt.Sprintf("%d sent, %d refused, %d lost, %d duplicated, longest delay %.1f s; %d refused with a timeout of %.0f s",
		t.Sent, t.Refused, t.Lost, t.Duplicated, t.DelaySeconds, t.RefusedWithLongTimeout, replyTimeout.Seconds())
	if t.SentAfterCommand > 0 {
		text += fmt.Sprintf("; %d of %d refused after the command", t.RefusedAfterCommand, t.SentAfterCommand)
	}
	return text
}

// countAfterCommand counts the submissions that began after a command had returned. A zero time means no command.
func (t *Tally) countAfterCommand(sent []submission, commandEnded time.Time, timeout time.Duration) {
	for _, s := range sent {
		if commandEnded.IsZero() || s.started.Before(commandEnded) {
			continue
		}
		t.SentAfterCommand++
		if s.failsWithin(timeout) {
			t.RefusedAfterCommand++
		}
	}
}

// newTally matches submissions with arrivals, which are keyed by ID. The timeout is the impatient client's.
func newTally(sent []submission, arrived map[string]sink.Arrival, timeout time.Duration) Tally {
	t := Tally{Sent: len(sent)}
	for _, s := range sent {
		seen, ok := arrived[s.id]
		if s.failsWithin(timeout) {
			t.Refused++
		}
		if s.err != nil {
			t.RefusedWithLongTimeout++
		} else if !ok {
			t.Lost++
		}
		if seen.Copies > 1 {
			t.Duplicated++
		}
		if ok {
			t.DelaySeconds = max(t.DelaySeconds, seen.First.Sub(s.started).Seconds())
		}
	}
	return t
}
