package load

import (
	"slices"
	"sync"
	"time"
)

// Report summarizes a run.
type Report struct {
	Run     string    `json:"run"`
	Started time.Time `json:"started"`
	Ended   time.Time `json:"ended"`
	// Rate is acknowledged messages per second.
	Rate float64 `json:"rate"`
	Tally
	// Histogram is the distribution that Latency summarizes.
	Histogram []Bucket `json:"histogram,omitempty"`
	// Targets are in the order of Options.
	Targets []TargetReport `json:"targets"`
	// Rejections lists the first maxRejections refusals. Targets has the full counts.
	Rejections []Rejection `json:"refusals,omitempty"`
}

// Tally counts messages by outcome.
type Tally struct {
	Acknowledged int64 `json:"acknowledged"`
	Transient    int64 `json:"4xx"`
	Permanent    int64 `json:"5xx"`
	Unknown      int64 `json:"unknown"`
	Unsent       int64 `json:"unsent"`
	// Recipients counts the accepted recipients of acknowledged messages.
	Recipients int64 `json:"recipients"`
	// Latency is the time from the final dot to the 250.
	Latency Latency `json:"latency"`
	// LongestGap is the longest time without a 250, from the first one to the end of the run. Gaps lists those
	// longer than 250 ms.
	LongestGap Gap   `json:"longest_gap"`
	Gaps       []Gap `json:"gaps,omitempty"`
}

// TargetReport holds the results for one target.
type TargetReport struct {
	Address string `json:"address"`
	Tally
	// Refused counts the 4xx and 5xx replies that made a session move on. Broken counts failed or broken
	// connections.
	Refused int64 `json:"refused"`
	Broken  int64 `json:"broken"`
}

// Gap is a period without a 250.
type Gap struct {
	From    time.Time `json:"from,omitzero"`
	Seconds float64   `json:"seconds"`
}

// Rejection is one failed attempt at a target.
type Rejection struct {
	At     time.Time `json:"at"`
	Target string    `json:"target"`
	Stage  string    `json:"stage"`
	// Code is 0 if there was no reply. Text is then the error.
	Code int    `json:"code,omitempty"`
	Text string `json:"text"`
}

const (
	minGap        = 250 * time.Millisecond
	maxGaps       = 1000
	maxRejections = 10_000
)

// tally accumulates the report. It is shared by all sessions.
type tally struct {
	mu       sync.Mutex // guards all below
	sum      Report
	total    counter
	byTarget []counter
	finished bool
}

// counter holds the working state behind a Tally.
type counter struct {
	hist histogram
	last time.Time // time of the last 250; zero before the first
}

func newTally(run string, targets []string) *tally {
	t := &tally{sum: Report{Run: run}, byTarget: make([]counter, len(targets))}
	for _, a := range targets {
		t.sum.Targets = append(t.sum.Targets, TargetReport{Address: a})
	}
	return t
}

// start records the start time of the run.
func (t *tally) start(at time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sum.Started = at
}

// record counts a message and passes it to the callback, under the lock.
func (t *tally) record(rec Record, onRecord func(Record)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sum.count(&t.total, rec)
	if i := t.indexLocked(rec.Target); i >= 0 {
		t.sum.Targets[i].count(&t.byTarget[i], rec)
	}
	onRecord(rec)
}

// indexLocked returns the index of the target with the given address, or -1.
func (t *tally) indexLocked(address string) int {
	return slices.IndexFunc(t.sum.Targets, func(r TargetReport) bool { return r.Address == address })
}

// count adds one message's outcome to t and c.
func (t *Tally) count(c *counter, rec Record) {
	switch rec.Class {
	case Acknowledged:
		t.Acknowledged++
		t.Recipients += int64(len(rec.To) - len(rec.Refused))
		c.hist.add(time.Duration(rec.LatencyMicros) * time.Microsecond)
		t.recordGap(c.last, rec.At)
		c.last = rec.At
	case Transient:
		t.Transient++
	case Permanent:
		t.Permanent++
	case Unknown:
		t.Unknown++
	case Unsent:
		t.Unsent++
	}
}

// recordGap records the time between two 250s. It does nothing if from is zero.
func (t *Tally) recordGap(from, to time.Time) {
	d := to.Sub(from)
	if from.IsZero() {
		return
	}
	g := Gap{From: from, Seconds: d.Seconds()}
	if g.Seconds > t.LongestGap.Seconds {
		t.LongestGap = g
	}
	if d > minGap && len(t.Gaps) < maxGaps {
		t.Gaps = append(t.Gaps, g)
	}
}

// recordRejection records a failed attempt at the target address.
func (t *tally) recordRejection(address string, r result) {
	rejection := Rejection{At: time.Now(), Target: address, Stage: r.stage, Code: r.code, Text: r.text}
	if r.err != nil {
		rejection.Code = 0
		rejection.Text = r.err.Error()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := t.indexLocked(address); i >= 0 && r.err != nil {
		t.sum.Targets[i].Broken++
	} else if i >= 0 {
		t.sum.Targets[i].Refused++
	}
	if len(t.sum.Rejections) < maxRejections {
		t.sum.Rejections = append(t.sum.Rejections, rejection)
	}
}

// finish ends the run, records the final gaps and returns the report.
func (t *tally) finish(at time.Time) Report {
	t.mu.Lock()
	if !t.finished {
		t.finished = true
		t.sum.recordGap(t.total.last, at)
		for i := range t.byTarget {
			t.sum.Targets[i].recordGap(t.byTarget[i].last, at)
		}
		t.sum.Ended = at
	}
	t.mu.Unlock()
	return t.report(at)
}

// report returns a snapshot of the results, with rates and latencies computed.
func (t *tally) report(now time.Time) Report {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.sum
	if r.Ended.IsZero() {
		r.Ended = now
	}
	if s := r.Ended.Sub(r.Started).Seconds(); s > 0 {
		r.Rate = float64(r.Acknowledged) / s
	}
	r.Latency = t.total.hist.latency()
	r.Histogram = t.total.hist.buckets()
	r.Targets = slices.Clone(r.Targets)
	for i := range r.Targets {
		r.Targets[i].Latency = t.byTarget[i].hist.latency()
	}
	return r
}
