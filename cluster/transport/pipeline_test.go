package transport

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// openPipeline makes the follower appear distant, and opens a pipeline to it.
func openPipeline(t *testing.T, from *Transport) raft.AppendPipeline {
	t.Helper()
	setLatency(from, 20*time.Millisecond)
	p, err := from.AppendEntriesPipeline("n2/i", "n2/i")
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// setLatency fakes heartbeat responses from the follower with latency d.
func setLatency(from *Transport, d time.Duration) {
	from.heartbeats.mu.Lock()
	defer from.heartbeats.mu.Unlock()
	from.rtts.record("n2/i", d, time.Now())
	from.heartbeats.peers = map[raft.ServerID]*peerHeartbeats{"n2/i": {lastResponse: time.Now(), latencies: [latencySamples]time.Duration{d, d, d}}}
}

// entries returns an append of count entries after prev, each of the given size.
func entries(prev uint64, count, size int) *raft.AppendEntriesRequest {
	args := heartbeat(5)
	args.PrevLogEntry, args.PrevLogTerm = prev, 5
	for i := range count {
		args.Entries = append(args.Entries, &raft.Log{Index: prev + uint64(i) + 1, Term: 5, Data: make([]byte, size)})
	}
	return args
}

// No pipeline is used without a measured high latency.
func TestNoPipelineForNearbyFollowers(t *testing.T) {
	withPair(t, func(from, _ *Transport) {
		if _, err := from.AppendEntriesPipeline("n2/i", "n2/i"); !errors.Is(err, raft.ErrPipelineReplicationNotSupported) {
			t.Errorf("AppendEntriesPipeline() = %v, want ErrPipelineReplicationNotSupported", err)
		}
	})
}

// A nearby follower with a slow disk is not mistaken for a distant one.
func TestSlowDiskDoesNotEnablePipelining(t *testing.T) {
	withPair(t, func(from, to *Transport) {
		go respondAfter(to, func(int) time.Duration { return 10 * time.Millisecond })
		if err := from.AppendEntries("n2/i", "n2/i", entries(0, 1, 10), &raft.AppendEntriesResponse{}); err != nil {
			t.Fatal(err)
		}
		if _, err := from.AppendEntriesPipeline("n2/i", "n2/i"); !errors.Is(err, raft.ErrPipelineReplicationNotSupported) {
			t.Errorf("AppendEntriesPipeline() = %v, want ErrPipelineReplicationNotSupported", err)
		}
	})
}

// Appends are sent without waiting for responses. The follower merges those that have queued up, and each gets
// its own response.
func TestPipelinedAppendsAreMerged(t *testing.T) {
	withPair(t, func(from, to *Transport) {
		p := openPipeline(t, from)
		defer p.Close()
		for i := range 10 {
			if _, err := p.AppendEntries(entries(uint64(i), 1, 10), &raft.AppendEntriesResponse{}); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		for _, want := range []int{1, 9} {
			rpc := <-to.Consumer()
			if args := rpc.Command.(*raft.AppendEntriesRequest); len(args.Entries) != want {
				t.Errorf("Raft received %d entries together, want %d", len(args.Entries), want)
			}
			rpc.Respond(&raft.AppendEntriesResponse{Term: 5, Success: true}, nil)
		}
		for i := range 10 {
			f := <-p.Consumer()
			if e := f.Request().Entries; !f.Response().Success || f.Error() != nil || len(e) != 1 || e[0].Index != uint64(i)+1 {
				t.Errorf("future %d has response %+v, error %v and request %+v, want success for its own entry", i, f.Response(), f.Error(), f.Request())
			}
		}
		if !from.o.Lease.IsValid(5, time.Now()) {
			t.Error("the lease is invalid after the responses")
		}
	})
}

// A resent append does not continue the previous one, and is not merged with it.
func TestWhatIsSentAgainStandsAlone(t *testing.T) {
	withPair(t, func(from, to *Transport) {
		p := openPipeline(t, from)
		defer p.Close()
		for _, prev := range []uint64{0, 3, 3, 1} {
			if _, err := p.AppendEntries(entries(prev, 3, 10), &raft.AppendEntriesResponse{}); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		for _, want := range [][2]uint64{{1, 3}, {4, 6}, {4, 6}, {2, 4}} { // the first was processed before the others arrived
			rpc := <-to.Consumer()
			e := rpc.Command.(*raft.AppendEntriesRequest).Entries
			if got := [2]uint64{e[0].Index, e[len(e)-1].Index}; got != want || len(e) != 3 {
				t.Errorf("Raft received the range %v with %d entries, want %v", got, len(e), want)
			}
			rpc.Respond(&raft.AppendEntriesResponse{Term: 5, Success: true}, nil)
			<-p.Consumer()
		}
	})
}

// An append is not reported to Raft before its own response has arrived.
func TestAnAnswerCountsForOneAppend(t *testing.T) {
	withPair(t, func(from, to *Transport) {
		p := openPipeline(t, from)
		defer p.Close()
		for i, responded := range []bool{true, false} {
			if _, err := p.AppendEntries(entries(uint64(i), 1, 10), &raft.AppendEntriesResponse{}); err != nil {
				t.Fatal(err)
			}
			rpc := <-to.Consumer()
			if responded {
				rpc.Respond(&raft.AppendEntriesResponse{Term: 5, Success: true}, nil)
				<-p.Consumer()
				continue
			}
			synctest.Wait()
			select {
			case f := <-p.Consumer():
				t.Errorf("an unacknowledged append was reported as %+v", f.Response())
			default:
			}
		}
	})
}

// The first failed append is reported, and unblocks the sender.
func TestAFailedAppendEndsThePipeline(t *testing.T) {
	for name, resp := range map[string]func(raft.RPC){
		"refused":      func(rpc raft.RPC) { rpc.Respond(&raft.AppendEntriesResponse{Term: 5}, nil) },
		"fails":        func(rpc raft.RPC) { rpc.Respond(&raft.AppendEntriesResponse{}, errors.New("no")) },
		"a later term": func(rpc raft.RPC) { rpc.Respond(&raft.AppendEntriesResponse{Term: 6, Success: true}, nil) },
		"no answer":    func(raft.RPC) {},
	} {
		t.Run(name, func(t *testing.T) {
			withPair(t, func(from, to *Transport) {
				p := openPipeline(t, from)
				defer p.Close()
				sent := make(chan error, 1)
				go func() {
					for i := uint64(0); ; i++ {
						if _, err := p.AppendEntries(entries(i, 1, 1<<20), &raft.AppendEntriesResponse{}); err != nil {
							sent <- err
							return
						}
					}
				}()
				synctest.Wait()
				select {
				case err := <-sent:
					t.Fatalf("AppendEntries() = %v before any response, want it to block", err)
				default: // the send window is full
				}
				resp(<-to.Consumer())
				if f := <-p.Consumer(); f.Response().Success && f.Response().Term == 5 {
					t.Errorf("future = %+v, %v, want a failure", f.Response(), f.Error())
				}
				if err := <-sent; err == nil {
					t.Error("AppendEntries() succeeded after the failure, want an error")
				}
				if from.o.Lease.IsValid(5, time.Now()) {
					t.Error("the lease is valid after a failed append")
				}
			})
		})
	}
}

// A large append is sent completely, in parts, and is reported once. Raft would not send the rest until there
// are new entries.
func TestLargePipelinedAppendIsSplit(t *testing.T) {
	withPair(t, func(from, to *Transport) {
		p := openPipeline(t, from)
		defer p.Close()
		got := make(chan int, 20)
		go func() {
			for rpc := range to.Consumer() {
				args := rpc.Command.(*raft.AppendEntriesRequest)
				got <- len(args.Entries)
				rpc.Respond(&raft.AppendEntriesResponse{Term: 5, Success: true, LastLog: args.Entries[len(args.Entries)-1].Index}, nil)
				if args.PrevLogEntry+uint64(len(args.Entries)) == 109 {
					close(got)
					return
				}
			}
		}()
		args := entries(100, 9, 1<<20)
		if _, err := p.AppendEntries(args, &raft.AppendEntriesResponse{}); err != nil || len(args.Entries) != 9 {
			t.Fatalf("AppendEntries() = %v and left %d entries, want nil and 9", err, len(args.Entries))
		}
		f := <-p.Consumer()
		if e := f.Request().Entries; e[len(e)-1].Index != 109 || f.Response().LastLog != 109 {
			t.Errorf("response = %+v, want that for entry 109", f.Response())
		}
		parts, all := 0, 0
		for n := range got {
			parts, all = parts+1, all+n
		}
		if parts < 2 || all != 9 {
			t.Errorf("received %d entries in %d parts, want 9 in several", all, parts)
		}
	})
}

// Closing the transport stops its pipelines. synctest detects any leak.
func TestCloseStopsPipelines(t *testing.T) {
	withPair(t, func(from, to *Transport) {
		p := openPipeline(t, from)
		if _, err := p.AppendEntries(entries(0, 1, 10), &raft.AppendEntriesResponse{}); err != nil {
			t.Fatal(err)
		}
		<-to.Consumer()
		_ = from.Close()
		if _, err := p.AppendEntries(entries(1, 1, 10), &raft.AppendEntriesResponse{}); err == nil {
			t.Error("AppendEntries() succeeded after Close(), want an error")
		}
		if _, err := from.AppendEntriesPipeline("n2/i", "n2/i"); err == nil {
			t.Error("AppendEntriesPipeline() succeeded after Close(), want an error")
		}
		_ = p.Close()
	})
}

// The tracker reports the minimum recent round trip, which excludes disk latency.
func TestTheShortestRoundTripCounts(t *testing.T) {
	var d rttTracker
	now := time.Now()
	for i := range 100 {
		d.record("n2", time.Duration(10+i%7)*time.Millisecond, now.Add(time.Duration(i)*100*time.Millisecond))
	}
	if got := d.minRTT("n2"); got != 10*time.Millisecond {
		t.Errorf("minRTT() = %v, want 10ms", got)
	}
	for i := range 150 {
		d.record("n2", time.Duration(50+i%7)*time.Millisecond, now.Add(10*time.Second+time.Duration(i)*100*time.Millisecond))
	}
	if got := d.minRTT("n2"); got != 50*time.Millisecond || d.minRTT("n3") != 0 {
		t.Errorf("minRTT() after the latency has grown = %v, want 50ms, and 0 for an unknown peer", got)
	}
}

// An append that is waiting for the send window is not sent after this node has resigned.
func TestPipelineSendsNothingAfterResign(t *testing.T) {
	withPair(t, func(from, to *Transport) {
		p := openPipeline(t, from)
		defer p.Close()
		sent := make(chan uint64, 1)
		var tried atomic.Uint64
		go func() {
			for i := uint64(0); ; i++ {
				tried.Store(i)
				if _, err := p.AppendEntries(entries(i, 1, 1<<20), &raft.AppendEntriesResponse{}); err != nil {
					sent <- i
					return
				}
			}
		}()
		synctest.Wait()
		waits := tried.Load()
		from.StepDown(5)
		go func() {
			rpc := <-to.Consumer()
			rpc.Respond(&raft.AppendEntriesResponse{Term: 5, Success: true}, nil)
		}()
		if <-p.Consumer(); <-sent != waits {
			t.Error("an append was sent after StepDown()")
		}
	})
}

// When a follower's latency drops, the pipeline ends after all pending responses have arrived.
func TestPipelineEndsWhenLatencyDrops(t *testing.T) {
	withPair(t, func(from, to *Transport) {
		go respondAfter(to, func(int) time.Duration { return time.Second })
		p := openPipeline(t, from)
		defer p.Close()
		if _, err := p.AppendEntries(entries(0, 1, 10), &raft.AppendEntriesResponse{}); err != nil {
			t.Fatal(err)
		}
		from.rtts.mu.Lock()
		from.rtts.peers = nil
		from.rtts.mu.Unlock()
		setLatency(from, minPipelineRTT/4)
		start := time.Now()
		if _, err := p.AppendEntries(entries(1, 1, 10), &raft.AppendEntriesResponse{}); !errors.Is(err, errLowLatency) {
			t.Errorf("AppendEntries() = %v, want errNear", err)
		}
		if latency := time.Since(start); latency != time.Second {
			t.Errorf("AppendEntries() returned after %s, want 1s for the pending response", latency)
		}
		if err := (<-p.Consumer()).Error(); err != nil {
			t.Errorf("the pending append failed: %v", err)
		}
	})
}
