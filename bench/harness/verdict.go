package harness

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"quorumta/bench/load"
	"quorumta/bench/sink"
)

// Verdict compares one or more load runs with the deliveries. Except for Messages, the counters count
// message-recipient pairs.
type Verdict struct {
	// Messages counts the load's records by class.
	Messages map[load.Class]int64 `json:"messages"`
	// Acknowledged counts the recipients of acknowledged messages.
	Acknowledged int64 `json:"acknowledged"`
	// Delivered counts the acknowledged recipients that reached the sink.
	Delivered int64 `json:"delivered"`
	// Lost counts the acknowledged recipients that did not.
	Lost int64 `json:"lost"`
	// Unexpected counts deliveries that were refused, never sent, or for another recipient.
	Unexpected int64 `json:"unexpected"`
	// Duplicates counts duplicates, and deliveries of deferred messages that are in doubt. UnexplainedDuplicates
	// counts the duplicates that no in-doubt event explains.
	Duplicates            int64 `json:"second_copies"`
	UnexplainedDuplicates int64 `json:"second_copies_outside_doubt"`
	// InDoubt counts the in-doubt events.
	InDoubt int64 `json:"in_doubt"`
	// Recovered counts the delivered recipients of messages whose outcome the client never learned.
	Recovered int64 `json:"unknown_recovered"`
	// OtherRuns counts deliveries from runs that have no load records.
	OtherRuns int64 `json:"other_runs"`
	// Overflow is the sink's overflow counter. If it is not 0, deliveries went unrecorded.
	Overflow int64 `json:"overflow"`
	// Latency is the time from acknowledgment to first delivery.
	Latency DeliveryLatency `json:"delivery"`
	// Examples describes some of the violations.
	Examples []string `json:"examples,omitempty"`
}

// DeliveryLatency is how long delivery took, in milliseconds.
type DeliveryLatency struct {
	P50 float64 `json:"p50_ms"`
	P95 float64 `json:"p95_ms"`
	P99 float64 `json:"p99_ms"`
	Max float64 `json:"max_ms"`
}

const maxExamples = 20

// OK reports whether the delivery guarantees held: no mail was lost, no refused mail was delivered, and only
// in-doubt recipients got duplicates. It is false after a sink overflow.
func (v Verdict) OK() bool {
	return v.Lost == 0 && v.Unexpected == 0 && v.UnexplainedDuplicates == 0 && v.Overflow == 0
}

// Print writes the verdict as a table.
func (v Verdict) Print(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', tabwriter.AlignRight)
	for _, c := range []load.Class{load.Acknowledged, load.Transient, load.Permanent, load.Unknown, load.Unsent} {
		fmt.Fprintf(t, "%d\t  messages %s\n", v.Messages[c], c)
	}
	rows := []struct {
		n    int64
		desc string
	}{
		{v.Acknowledged, "recipients acknowledged"},
		{v.Delivered, "delivered"},
		{v.Lost, "lost"},
		{v.Unexpected, "unexpected (delivered although refused or never sent)"},
		{v.Duplicates, "duplicates"},
		{v.UnexplainedDuplicates, "duplicates not listed as in doubt"},
		{v.InDoubt, "in doubt"},
		{v.Recovered, "delivered although the client got no reply"},
		{v.OtherRuns, "from other runs"},
		{v.Overflow, "not tracked (sink limit reached)"},
	}
	for _, r := range rows {
		fmt.Fprintf(t, "%d\t  %s\n", r.n, r.desc)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	fmt.Fprintf(w, "acknowledged to delivered: p50 %.0f ms, p95 %.0f ms, p99 %.0f ms, max %.0f ms\n",
		v.Latency.P50, v.Latency.P95, v.Latency.P99, v.Latency.Max)
	for _, e := range v.Examples {
		fmt.Fprintln(w, e)
	}
	label := "PASS"
	if !v.OK() {
		label = "FAIL"
	}
	_, err := fmt.Fprintf(w, "verdict: %s\n", label)
	return err
}

// Judge collects load records and deliveries in any order and computes a Verdict. It is not safe for
// concurrent use.
type Judge struct {
	v        Verdict
	arrivals map[string][]arrival
	records  []load.Record
	runs     map[string]bool
	doubts   InDoubtCounts
	delays   []float64 // milliseconds
}

// arrival is the delivery of a message to one recipient.
type arrival struct {
	recipient string
	copies    int
	first     time.Time
}

// NewJudge returns a Judge. doubts may be the zero value.
func NewJudge(doubts InDoubtCounts) *Judge {
	return &Judge{v: Verdict{Messages: map[load.Class]int64{}, InDoubt: doubts.count()},
		arrivals: map[string][]arrival{}, runs: map[string]bool{}, doubts: doubts}
}

// AddSinkStats takes the overflow count from the sink's counters.
func (j *Judge) AddSinkStats(s sink.Stats) { j.v.Overflow = s.Overflow }

// AddArrival adds a delivery.
func (j *Judge) AddArrival(s sink.Arrival) {
	j.arrivals[s.ID] = append(j.arrivals[s.ID], arrival{s.Recipient, s.Copies, s.First})
}

// AddRecord adds a load record.
func (j *Judge) AddRecord(r load.Record) { j.records = append(j.records, r) }

// checkMessage compares one load record with its deliveries and updates the verdict.
func (j *Judge) checkMessage(r load.Record) {
	j.v.Messages[r.Class]++
	j.runs[runID(r.ID)] = true
	arrived := j.arrivals[r.ID]
	delete(j.arrivals, r.ID)
	for _, to := range r.To {
		i := slices.IndexFunc(arrived, func(a arrival) bool { return strings.EqualFold(a.recipient, to) })
		wanted := !slices.Contains(r.Refused, to)
		var a *arrival
		if i >= 0 {
			a = &arrived[i]
		}
		j.checkRecipient(r, to, wanted, a)
		if i >= 0 {
			arrived = slices.Delete(arrived, i, i+1)
		}
	}
	for _, a := range arrived {
		j.countUnexpected(r.ID, a, "was not one of its recipients")
	}
}

// checkRecipient classifies one recipient of a message. a is nil if nothing was delivered.
func (j *Judge) checkRecipient(r load.Record, to string, wanted bool, a *arrival) {
	acknowledged := r.Class == load.Acknowledged && wanted
	if acknowledged {
		j.v.Acknowledged++
	}
	if a == nil {
		if acknowledged {
			j.v.Lost++
			j.addExample("lost: %s (%s) to %s, acknowledged by %s at %s", r.ID, r.QueueID, to, r.Target, r.At.UTC().Format(time.RFC3339Nano))
		}
		return
	}
	switch {
	case acknowledged:
		j.v.Delivered++
		// It may arrive before the client has read the 250.
		j.delays = append(j.delays, float64(max(a.first.Sub(r.At), 0).Microseconds())/1000)
		j.countDuplicates(r, *a)
	case r.Class == load.Unknown && wanted:
		j.v.Recovered++
		j.countDuplicates(r, *a)
	case r.Class == load.Transient && wanted && a.copies <= j.doubts.timesInDoubt(r.ID, r.QueueID, a.recipient):
		j.v.Duplicates += int64(a.copies) // the client will resend it
	default:
		j.countUnexpected(r.ID, *a, "was refused or never sent: "+r.Reply)
	}
}

// countDuplicates counts the extra copies in a, and those that no in-doubt event explains.
func (j *Judge) countDuplicates(r load.Record, a arrival) {
	more := a.copies - 1
	if more <= 0 {
		return
	}
	j.v.Duplicates += int64(more)
	if outside := more - j.doubts.timesInDoubt(r.ID, r.QueueID, a.recipient); outside > 0 {
		j.v.UnexplainedDuplicates += int64(outside)
		j.addExample("copies: %s (%s) reached %s %d times", r.ID, r.QueueID, a.recipient, a.copies)
	}
}

// countUnexpected counts an unexpected delivery and records it as an example.
func (j *Judge) countUnexpected(id string, a arrival, reason string) {
	j.v.Unexpected++
	j.addExample("unexpected: %s reached %s, which %s", id, a.recipient, reason)
}

// addExample records a violation, up to maxExamples.
func (j *Judge) addExample(format string, args ...any) {
	if len(j.v.Examples) < maxExamples {
		j.v.Examples = append(j.v.Examples, fmt.Sprintf(format, args...))
	}
}

// Verdict computes the result. Call it once, after adding all records and deliveries.
func (j *Judge) Verdict() Verdict {
	for _, r := range j.records {
		j.checkMessage(r)
	}
	j.records = nil
	for id, arrived := range j.arrivals {
		for _, a := range arrived {
			if j.runs[runID(id)] {
				j.countUnexpected(id, a, "the load generator has no record of")
			} else {
				j.v.OtherRuns++
			}
		}
	}
	slices.SortFunc(j.delays, cmp.Compare[float64])
	at := func(q float64) float64 {
		if len(j.delays) == 0 {
			return 0
		}
		return j.delays[min(int(q*float64(len(j.delays))), len(j.delays)-1)]
	}
	j.v.Latency = DeliveryLatency{P50: at(0.5), P95: at(0.95), P99: at(0.99), Max: at(1)}
	return j.v
}

// runID returns the run part of a message ID.
func runID(id string) string {
	return id[:max(strings.LastIndexByte(id, '-'), 0)]
}
