package readiness

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/queue/intake"
)

var (
	available = Observation{MaxWait: 45 * time.Second}
	electing  = Observation{QueueErr: intake.ErrUnavailable, Reachable: 3, Members: 3, MaxWait: 45 * time.Second}
	alone     = Observation{QueueErr: intake.ErrUnavailable, Reachable: 1, Members: 3, MaxWait: 45 * time.Second}
)

// process is a running Monitor whose checks the test makes, so that it can leave some out.
type process struct {
	*Monitor
	state atomic.Pointer[Observation]
}

func inProcess(t *testing.T, test func(*testing.T, *process)) {
	synctest.Test(t, func(t *testing.T) {
		p := &process{}
		m, err := New(func() Observation { return *p.state.Load() }, noop.Meter{})
		if err != nil {
			t.Fatal(err)
		}
		p.Monitor = m
		p.running.Store(true)
		p.run(available, time.Second)
		test(t, p)
	})
}

// run checks a state for some time, and returns the last reason.
func (p *process) run(o Observation, d time.Duration) (reason Reason) {
	p.state.Store(&o)
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(pollInterval) {
		reason = ""
		if problem := p.Check(); problem != nil {
			reason = problem.Reason
		}
	}
	return reason
}

func TestOwnPauseIsNotTheSilenceOfPeers(t *testing.T) {
	for name, x := range map[string]struct {
		before  Observation
		after   []Observation // for a second each
		rejects bool
		delay   time.Duration
	}{
		"all nodes paused":       {available, []Observation{alone, electing, electing, available}, false, 3 * time.Second},
		"cut off meanwhile":      {available, []Observation{alone, alone}, true, 1600 * time.Millisecond},
		"cut off before":         {alone, []Observation{alone}, true, 0},
		"election does not end":  {available, []Observation{electing, electing, electing, electing, electing}, true, 4400 * time.Millisecond},
		"leadership has endured": {available, []Observation{available}, false, 0},
	} {
		t.Run(name, func(t *testing.T) {
			inProcess(t, func(t *testing.T, p *process) {
				p.run(x.before, time.Second)
				time.Sleep(30 * time.Second)
				p.state.Store(&x.after[0])
				resumed := time.Now()
				var client sync.WaitGroup
				client.Go(func() {
					if got := p.RejectsConnections(); got != x.rejects || time.Since(resumed) != x.delay {
						t.Errorf("RejectsConnections() = %v after %v, want %v after %v", got, time.Since(resumed), x.rejects, x.delay)
					}
				})
				for _, o := range x.after {
					if reason := p.run(o, time.Second); reason != "" && !x.rejects {
						t.Errorf("the node is not ready: %s", reason)
					}
				}
				client.Wait()
			})
		})
	}
}

func TestRepeatedPausesDoNotHideAPartition(t *testing.T) {
	inProcess(t, func(t *testing.T, p *process) {
		var reason Reason
		for range 4 {
			time.Sleep(time.Second)
			reason = p.run(alone, pollInterval)
		}
		if reason != NoQuorum {
			t.Errorf("got the reason %q", reason)
		}
	})
}

func TestWaitingClientsAreWokenOnlyByAChange(t *testing.T) {
	short := alone
	short.MaxWait = 0
	keyless := alone
	keyless.KeysErr = errors.New("no key")
	for name, x := range map[string]struct {
		next     Observation
		duration time.Duration
		limit    time.Duration
	}{
		"recovery": {available, pollInterval, 45 * time.Second}, "expiry": {alone, 2 * time.Second, 0},
		"shortage": {short, pollInterval, 0}, "missing key": {keyless, pollInterval, 0},
	} {
		t.Run(name, func(t *testing.T) {
			inProcess(t, func(t *testing.T, p *process) {
				p.run(alone, time.Second)
				changed, _ := p.OutageWait()
				woken := func() bool {
					select {
					case <-changed:
						return true
					default:
						return false
					}
				}
				p.run(alone, 40*time.Second)
				p.run(electing, 3*time.Second)
				if woken() {
					t.Error("the client was woken during the outage")
				}
				p.run(x.next, x.duration)
				if _, limit := p.OutageWait(); !woken() || limit != x.limit {
					t.Errorf("woken: %v, limit: %v, want true and %v", woken(), limit, x.limit)
				}
			})
		})
	}
}
