package readiness

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	sdk "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"quorumta/queue/intake"
)

// step is a state of the node that lasts for some time, and the verdict at its end.
type step struct {
	state    Observation
	duration time.Duration
	reason   Reason
	rejects  bool
}

func TestVerdicts(t *testing.T) {
	healthy := step{duration: time.Second}
	election := Observation{QueueErr: intake.ErrUnavailable, Reachable: 2, Members: 3}
	partitioned := Observation{QueueErr: intake.ErrUnavailable, Reachable: 1, Members: 3}
	for name, steps := range map[string][]step{
		"brief elections":    {healthy, {election, 4 * time.Second, "", false}, healthy, {election, 4 * time.Second, "", false}},
		"endless election":   {healthy, {election, 6 * time.Second, NoShard, true}, {}},
		"partition":          {healthy, {partitioned, time.Second, NoQuorum, true}, {}},
		"half of the nodes":  {healthy, {Observation{QueueErr: intake.ErrUnavailable, Reachable: 2, Members: 4}, time.Second, NoQuorum, true}},
		"returning quorum":   {healthy, {partitioned, time.Minute, NoQuorum, true}, {election, time.Second, NoShard, true}},
		"start":              {{election, 0, Starting, true}, {}},
		"not a member":       {{Observation{WaitingErr: errors.New("waiting for n2")}, 0, Starting, true}},
		"drain":              {healthy, {Observation{Draining: true}, 0, Draining, false}},
		"drain in an outage": {healthy, {Observation{Draining: true, QueueErr: intake.ErrUnavailable, Reachable: 1, Members: 3}, time.Second, Draining, true}},
		"missing key": {
			healthy, {Observation{KeysErr: errors.New("no key"), QueueErr: intake.ErrUnavailable, Reachable: 3, Members: 3}, time.Second, MissingKey, true}, {},
		},
		"full disks": {healthy, {Observation{QueueErr: intake.ErrDiskFull, Reachable: 3, Members: 3}, 0, DiskFull, false}},
		"slow disk": {
			healthy, {Observation{SlowDisk: true}, 2 * time.Second, "", false}, {Observation{SlowDisk: true}, 4 * time.Second, SlowDisk, false}, {},
		},
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { runSteps(t, steps) }) })
	}
}

// runSteps checks the greeting, Check and the metric after each step.
func runSteps(t *testing.T, steps []step) {
	var state atomic.Pointer[Observation]
	state.Store(&steps[0].state)
	reader := sdk.NewManualReader()
	m, err := New(func() Observation { return *state.Load() }, sdk.NewMeterProvider(sdk.WithReader(reader)).Meter(""))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() { _ = m.Run(ctx) }()
	synctest.Wait()
	for i, s := range steps {
		state.Store(&s.state)
		time.Sleep(s.duration)
		if got := m.RejectsConnections(); got != s.rejects {
			t.Errorf("step %d: RejectsConnections() = %v, want %v", i, got, s.rejects)
		}
		var reason Reason
		if p := m.Check(); p != nil {
			reason = p.Reason
		}
		if reason != s.reason || (m.Err() == nil) != (s.reason == "") {
			t.Errorf("step %d: reason = %q and Err() = %v, want the reason %q", i, reason, m.Err(), s.reason)
		}
		if got := exportedReason(t, reader); got != s.reason {
			t.Errorf("step %d: the metric has the reason %q, want %q", i, got, s.reason)
		}
	}
}

// exportedReason returns the concatenated labels of the series whose value is 1.
func exportedReason(t *testing.T, reader *sdk.ManualReader) (reason Reason) {
	var all metricdata.ResourceMetrics
	if err := reader.Collect(t.Context(), &all); err != nil {
		t.Fatal(err)
	}
	for _, p := range all.ScopeMetrics[0].Metrics[0].Data.(metricdata.Gauge[int64]).DataPoints {
		if label, _ := p.Attributes.Value("reason"); p.Value == 1 {
			reason += Reason(label.AsString())
		}
	}
	return reason
}
