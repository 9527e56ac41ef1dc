package harness

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"quorumta/bench/load"
	"quorumta/bench/sink"
)

// InDoubtCounts counts how often the relay reported each recipient as in doubt.
type InDoubtCounts struct {
	times map[inDoubtKey]int
	// queueIDs maps load IDs to queue IDs, which the client never learns if the outcome is unknown. A message has
	// two if a node stored it in its fallback queue after a commit with unknown outcome.
	queueIDs map[string][]string
}

type inDoubtKey struct{ queueID, recipient string }

// ReadInDoubtCounts parses the output of "quorumta events". It counts the "in_doubt" events, and uses the "accepted"
// events to map Message-IDs to queue IDs.
func ReadInDoubtCounts(r io.Reader) (InDoubtCounts, error) {
	d := InDoubtCounts{times: map[inDoubtKey]int{}, queueIDs: map[string][]string{}}
	decoder := json.NewDecoder(bufio.NewReaderSize(r, 64<<10))
	for n := 1; ; n++ {
		var e struct {
			Event     string `json:"event"`
			ID        string `json:"id"`
			Recipient string `json:"recipient"`
			HeaderID  string `json:"header_id"`
		}
		err := decoder.Decode(&e)
		if errors.Is(err, io.EOF) {
			return d, nil
		}
		if err != nil {
			return d, fmt.Errorf("event %d: %w", n, err)
		}
		switch e.Event {
		case "in_doubt":
			d.times[inDoubtKey{e.ID, strings.ToLower(e.Recipient)}]++
		case "accepted":
			id, _, _ := strings.Cut(strings.Trim(e.HeaderID, "<>"), "@")
			if !slices.Contains(d.queueIDs[id], e.ID) {
				d.queueIDs[id] = append(d.queueIDs[id], e.ID)
			}
		}
	}
}

// timesInDoubt returns how often a recipient was in doubt, under queueID or another queue ID of the same message.
func (d InDoubtCounts) timesInDoubt(id, queueID, recipient string) int {
	queueIDs := d.queueIDs[id]
	if queueID != "" && !slices.Contains(queueIDs, queueID) {
		queueIDs = []string{queueID}
	}
	times := 0
	for _, q := range queueIDs {
		times += d.times[inDoubtKey{q, strings.ToLower(recipient)}]
	}
	return times
}

// count returns the total number of in-doubt events.
func (d InDoubtCounts) count() int64 {
	var n int64
	for _, times := range d.times {
		n += int64(times)
	}
	return n
}

// ReadSink adds the contents of a sink's output file.
func (j *Judge) ReadSink(r io.Reader) error {
	decoder := json.NewDecoder(bufio.NewReaderSize(r, 64<<10))
	for n := 1; ; n++ {
		var l sink.Line
		err := decoder.Decode(&l)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("line %d of the sink's results: %w", n, err)
		}
		if l.Sink != nil {
			j.AddSinkStats(*l.Sink)
		}
		if l.Arrival != nil {
			j.AddArrival(*l.Arrival)
		}
	}
}

// ReadLoad adds the records in a load's output file.
func (j *Judge) ReadLoad(r io.Reader) error {
	decoder := json.NewDecoder(bufio.NewReaderSize(r, 64<<10))
	for n := 1; ; n++ {
		var rec load.Record
		err := decoder.Decode(&rec)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("load's line %d: %w", n, err)
		}
		j.AddRecord(rec)
	}
}
