package soak

import (
	"errors"
	"fmt"
	"io"

	"quorumta/bench/harness"
)

// noiseBytes is the growth from one third of a run to the next that is tolerated. It does not depend on the number of
// messages, so a longer run finds a smaller leak.
const noiseBytes = 8_000_000

// UptimeReport is the result of a complete run.
type UptimeReport struct {
	Provenance   harness.Provenance `json:"provenance"`
	Messages     int64              `json:"messages"`
	Acknowledged int64              `json:"acknowledged"`
	// Refused counts temporary failures and broken connections, even if a later attempt succeeded.
	Refused int64           `json:"refused"`
	Reloads int             `json:"reloads"`
	Nodes   []HeapSeries    `json:"nodes"`
	Verdict harness.Verdict `json:"verdict"`
	// Differences counts the replicas that differ from the others of their shard.
	Differences int `json:"differences"`
}

// HeapSeries holds one sample of a node for each batch.
type HeapSeries struct {
	Node    string       `json:"node"`
	Samples []HeapSample `json:"samples"`
}

// Check returns an error that lists every failed requirement, or nil. A run passes if no mail was refused, the
// delivery guarantees held, all replicas are identical, and no node leaked memory or exceeded machineBytes.
func (r UptimeReport) Check() error {
	var errs []error
	if r.Refused > 0 || r.Acknowledged != r.Messages {
		errs = append(errs, fmt.Errorf("mail was refused: %d of %d messages accepted, %d failed attempts", r.Acknowledged, r.Messages, r.Refused))
	}
	if !r.Verdict.OK() {
		errs = append(errs, errors.New("a delivery guarantee was violated"))
	}
	if r.Differences > 0 {
		errs = append(errs, fmt.Errorf("%d replicas differ", r.Differences))
	}
	for _, node := range r.Nodes {
		if growthBytes := node.growth(liveBytes); growthBytes > noiseBytes {
			// The growth is measured over one third of the run, and so over a third of the messages.
			errs = append(errs, fmt.Errorf("the live memory of %s keeps growing, by %d bytes per message; compare the heap profiles in --dir with go tool pprof -base",
				node.Node, 3*growthBytes/r.Messages))
		}
		if node.peakResidentBytes() > machineBytes {
			errs = append(errs, fmt.Errorf("%s used %.0f MB, which exceeds a 1 GB machine", node.Node, megabytes(node.peakResidentBytes())))
		}
	}
	return errors.Join(errs...)
}

// Print writes what became of the mail, and the memory of each node.
func (r UptimeReport) Print(w io.Writer) error {
	if !r.Verdict.OK() {
		if err := r.Verdict.Print(w); err != nil {
			return err
		}
	}
	fmt.Fprintf(w, "%d messages accepted, %d delivered, %d duplicates, %d failed attempts, %d reloads, %d replicas that differ\n",
		r.Acknowledged, r.Verdict.Delivered, r.Verdict.Duplicates, r.Refused, r.Reloads, r.Differences)
	for _, s := range r.Nodes {
		live := s.minimaByThird(liveBytes)
		fmt.Fprintf(w, "%s, lowest in each third: [%.1f %.1f %.1f] MB live, %d goroutines; %.0f MB resident at most\n",
			s.Node, megabytes(live[0]), megabytes(live[1]), megabytes(live[2]), s.minimaByThird(goroutines), megabytes(s.peakResidentBytes()))
	}
	return nil
}

func liveBytes(s HeapSample) int64 { return s.LiveBytes }

func goroutines(s HeapSample) int64 { return s.Goroutines }

func (s HeapSeries) peakResidentBytes() int64 { return s.Samples[len(s.Samples)-1].PeakResidentBytes }

// minimaByThird returns the lowest value in each third of the run. A leak raises it, but a buffer that fills and empties
// does not.
func (s HeapSeries) minimaByThird(value func(HeapSample) int64) (lowest [3]int64) {
	length := len(s.Samples) / len(lowest)
	for i, sample := range s.Samples {
		if i%length == 0 || value(sample) < lowest[i/length] {
			lowest[i/length] = value(sample)
		}
	}
	return lowest
}

// growth returns the rise from the second third of the run to the last. The first third lets caches fill.
func (s HeapSeries) growth(value func(HeapSample) int64) int64 {
	lowest := s.minimaByThird(value)
	return lowest[2] - lowest[1]
}
