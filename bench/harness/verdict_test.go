package harness_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/sink"
)

// run sends 200 messages directly to a sink and returns the verdict.
func run(t *testing.T, mode sink.Mode) harness.Verdict {
	t.Helper()
	s, err := sink.Listen(sink.Options{Listen: "127.0.0.1:0", Mode: mode})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	var records bytes.Buffer
	e := json.NewEncoder(&records)
	l, err := load.New(load.Options{Targets: []string{s.Address()}, Sessions: 4, Count: 200, Recipients: 2,
		Size: 2000, Domains: []string{"a.example", "b.example"},
		OnRecord: func(r load.Record) { e.Encode(r) }})
	if err != nil {
		t.Fatal(err)
	}
	l.Run(t.Context())
	cancel()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	var seen bytes.Buffer
	if _, err := s.WriteTo(&seen); err != nil {
		t.Fatal(err)
	}
	j := harness.NewJudge(harness.InDoubtCounts{})
	if err := j.ReadLoad(&records); err != nil {
		t.Fatal(err)
	}
	if err := j.ReadSink(&seen); err != nil {
		t.Fatal(err)
	}
	return j.Verdict()
}

func TestNothingLost(t *testing.T) {
	v := run(t, sink.Mode{})
	if !v.OK() || v.Delivered != 400 || v.Acknowledged != 400 || v.Messages[load.Acknowledged] != 200 {
		t.Fatalf("verdict = %+v, want OK with all 400 recipients delivered", v)
	}
}

// A sink that drops a message must make the verdict fail: otherwise the
// verdict proves nothing.
func TestDroppedMessageFails(t *testing.T) {
	v := run(t, sink.Mode{DropEvery: 150})
	if v.OK() || v.Lost != 2 {
		t.Fatalf("verdict = %+v, want a failure with 2 lost recipients", v)
	}
	var table strings.Builder
	if err := v.Print(&table); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(table.String(), "verdict: FAIL") || !strings.Contains(table.String(), "lost: ") {
		t.Fatalf("the printed verdict does not report the loss:\n%s", &table)
	}
}

func TestDeferredArrivingIsUnexpected(t *testing.T) {
	v := run(t, sink.Mode{Action: sink.Defer})
	if !v.OK() || v.Messages[load.Transient] != 200 {
		t.Fatalf("verdict = %+v, want OK with 200 deferred messages", v)
	}
	j := harness.NewJudge(harness.InDoubtCounts{})
	j.AddArrival(sink.Arrival{ID: "x-1", Recipient: "a@b", Copies: 1})
	j.AddArrival(sink.Arrival{ID: "x-2", Recipient: "a@b", Copies: 1})
	j.AddArrival(sink.Arrival{ID: "y-2", Recipient: "a@b", Copies: 1})
	j.AddRecord(load.Record{ID: "x-1", Class: load.Transient, To: []string{"a@b"}})
	if v := j.Verdict(); v.Unexpected != 2 || v.OtherRuns != 1 || v.OK() {
		t.Fatalf("verdict = %+v, want a failure with 2 unexpected deliveries and 1 from another run", v)
	}
}

func TestUnknownOutcomeCountsAsRecovered(t *testing.T) {
	v := run(t, sink.Mode{Action: sink.Close, Count: true, Percent: 50})
	if !v.OK() || v.Recovered == 0 || v.Recovered != 2*v.Messages[load.Unknown] {
		t.Fatalf("verdict = %+v, want OK with all recipients of unknown messages recovered", v)
	}
}

func TestDuplicatesRequireInDoubtEvent(t *testing.T) {
	events := `{"event":"accepted","id":"q2","header_id":"<x-2@bench.example>"}
{"event":"in_doubt","id":"q1","recipient":"A@b","node":"n1","term":3}
{"event":"in_doubt","id":"q2","recipient":"a@b"}
`
	for _, c := range []struct {
		copies  int
		queueID string
		outside int64
	}{
		{1, "q1", 0}, {2, "q1", 0}, {3, "q1", 1}, {2, "q9", 1}, {2, "", 0},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			d, err := harness.ReadInDoubtCounts(strings.NewReader(events))
			if err != nil {
				t.Fatal(err)
			}
			j := harness.NewJudge(d)
			j.AddArrival(sink.Arrival{ID: "x-2", Recipient: "a@b", Copies: c.copies})
			class := load.Acknowledged
			if c.queueID == "" {
				class = load.Unknown
			}
			j.AddRecord(load.Record{ID: "x-2", QueueID: c.queueID, Class: class, To: []string{"a@b"}, At: time.Now()})
			v := j.Verdict()
			if v.UnexplainedDuplicates != c.outside || v.Duplicates != int64(c.copies-1) || v.OK() != (c.outside == 0) {
				t.Fatalf("verdict = %+v, want %d duplicates, %d of them outside doubt", v, c.copies-1, c.outside)
			}
		})
	}
}

// Deferred mail may be delivered if the relay reports it as in doubt.
func TestDeferredMailMayArriveIfInDoubt(t *testing.T) {
	for copies, unexpected := range map[int]int64{1: 0, 2: 1} {
		d, err := harness.ReadInDoubtCounts(strings.NewReader(`{"event":"accepted","id":"q2","header_id":"<x-2@bench.example>"}
{"event":"in_doubt","id":"q2","recipient":"a@b"}`))
		if err != nil {
			t.Fatal(err)
		}
		j := harness.NewJudge(d)
		j.AddArrival(sink.Arrival{ID: "x-2", Recipient: "a@b", Copies: copies})
		j.AddRecord(load.Record{ID: "x-2", Class: load.Transient, To: []string{"a@b"}})
		if v := j.Verdict(); v.Unexpected != unexpected || v.OK() != (unexpected == 0) {
			t.Errorf("verdict for %d copies = %+v, want %d unexpected", copies, v, unexpected)
		}
	}
}

// A message in the fallback queue is acknowledged under a new ID, while the doubt belongs to the first one.
func TestDoubtUnderAnotherQueueIDExplainsACopy(t *testing.T) {
	for copies, unexplained := range map[int]int64{2: 0, 3: 1} {
		d, err := harness.ReadInDoubtCounts(strings.NewReader(`{"event":"accepted","id":"q1","header_id":"<x-2@bench.example>"}
{"event":"in_doubt","id":"q1","recipient":"a@b"}
{"event":"accepted","id":"q2","header_id":"<x-2@bench.example>"}`))
		if err != nil {
			t.Fatal(err)
		}
		j := harness.NewJudge(d)
		j.AddArrival(sink.Arrival{ID: "x-2", Recipient: "a@b", Copies: copies})
		j.AddRecord(load.Record{ID: "x-2", QueueID: "q2", Class: load.Acknowledged, To: []string{"a@b"}})
		if v := j.Verdict(); v.UnexplainedDuplicates != unexplained {
			t.Errorf("verdict for %d copies = %+v, want %d unexplained", copies, v, unexplained)
		}
	}
}
