package transport

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// away has a follower be so far away that appends follow each other.
func away(t *testing.T, from *Transport) raft.AppendPipeline {
	t.Helper()
	distant(from, 20*time.Millisecond)
	p, err := from.AppendEntriesPipeline("n2/i", "n2/i")
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// distant has the follower have answered heartbeats after so long.
func distant(from *Transport, d time.Duration) {
	from.heartbeats.mu.Lock()
	defer from.heartbeats.mu.Unlock()
	from.rtts.record("n2/i", d, time.Now())
	from.heartbeats.peers = map[raft.ServerID]*peerHeartbeats{"n2/i": {heard: time.Now(), took: [latencySamples]time.Duration{d, d, d}}}
}

// entries is an append of the entries behind prev, each with so many bytes.
func entries(prev uint64, count, size int) *raft.AppendEntriesRequest {
	args := heartbeat(5)
	args.PrevLogEntry, args.PrevLogTerm = prev, 5
	for i := range count {
		args.Entries = append(args.Entries, &raft.Log{Index: prev + uint64(i) + 1, Term: 5, Data: make([]byte, size)})
	}
	return args
}

// To a follower nearby single appends are faster, and members of before know Raft's own
// transport alone.
func TestNearbyAppendsAreSingle(t *testing.T) {
	join(t, func(from, _ *Transport) {
		for _, framed := range []bool{true, false} {
			if _, err := from.AppendEntriesPipeline("n2/i", "n2/i"); !errors.Is(err, raft.ErrPipelineReplicationNotSupported) {
				t.Error(err)
			}
			distant(from, time.Second)
			from.o.Framed = func() bool { return !framed }
		}
	})
}

// A follower nearby whose disk is slow is not far away.
func TestASlowDiskIsNoDistance(t *testing.T) {
	join(t, func(from, to *Transport) {
		go follow(to, func(int) time.Duration { return 10 * time.Millisecond })
		if err := from.AppendEntries("n2/i", "n2/i", entries(0, 1, 10), &raft.AppendEntriesResponse{}); err != nil {
			t.Fatal(err)
		}
		if _, err := from.AppendEntriesPipeline("n2/i", "n2/i"); !errors.Is(err, raft.ErrPipelineReplicationNotSupported) {
			t.Errorf("appends follow each other: %v", err)
		}
	})
}

// Appends go out while none is answered; those that have come meanwhile are one to Raft,
// and each gets its answer.
func TestAppendsFollowEachOther(t *testing.T) {
	join(t, func(from, to *Transport) {
		p := away(t, from)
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
				t.Errorf("%d entries come together, want %d", len(args.Entries), want)
			}
			rpc.Respond(&raft.AppendEntriesResponse{Term: 5, Success: true}, nil)
		}
		for i := range 10 {
			f := <-p.Consumer()
			if e := f.Request().Entries; !f.Response().Success || f.Error() != nil || len(e) != 1 || e[0].Index != uint64(i)+1 {
				t.Errorf("answer %d: %+v, %v, %+v", i, f.Response(), f.Error(), f.Request())
			}
		}
		if !from.o.Lease.Runs(5, time.Now()) {
			t.Error("the lease does not run")
		}
	})
}

// What is sent again does not go on where the append before it ends, and is none with it.
func TestWhatIsSentAgainStandsAlone(t *testing.T) {
	join(t, func(from, to *Transport) {
		p := away(t, from)
		defer p.Close()
		for _, prev := range []uint64{0, 3, 3, 1} {
			if _, err := p.AppendEntries(entries(prev, 3, 10), &raft.AppendEntriesResponse{}); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		for _, want := range [][2]uint64{{1, 3}, {4, 6}, {4, 6}, {2, 4}} { // the first had no company yet
			rpc := <-to.Consumer()
			e := rpc.Command.(*raft.AppendEntriesRequest).Entries
			if got := [2]uint64{e[0].Index, e[len(e)-1].Index}; got != want || len(e) != 3 {
				t.Errorf("entries %v come together, %d of them, want %v", got, len(e), want)
			}
			rpc.Respond(&raft.AppendEntriesResponse{Term: 5, Success: true}, nil)
			<-p.Consumer()
		}
	})
}

// Nobody is told of an append that was not answered, whatever came before it.
func TestAnAnswerCountsForOneAppend(t *testing.T) {
	join(t, func(from, to *Transport) {
		p := away(t, from)
		defer p.Close()
		for i, answered := range []bool{true, false} {
			if _, err := p.AppendEntries(entries(uint64(i), 1, 10), &raft.AppendEntriesResponse{}); err != nil {
				t.Fatal(err)
			}
			rpc := <-to.Consumer()
			if answered {
				rpc.Respond(&raft.AppendEntriesResponse{Term: 5, Success: true}, nil)
				<-p.Consumer()
				continue
			}
			synctest.Wait()
			select {
			case f := <-p.Consumer():
				t.Errorf("it is told as %+v", f.Response())
			default:
			}
		}
	})
}

// The first append that fails is told, and nobody waits for those behind it, or for room
// that does not come any more.
func TestAFailedAppendEndsThePipeline(t *testing.T) {
	for name, answer := range map[string]func(raft.RPC){
		"refused":      func(rpc raft.RPC) { rpc.Respond(&raft.AppendEntriesResponse{Term: 5}, nil) },
		"fails":        func(rpc raft.RPC) { rpc.Respond(&raft.AppendEntriesResponse{}, errors.New("no")) },
		"a later term": func(rpc raft.RPC) { rpc.Respond(&raft.AppendEntriesResponse{Term: 6, Success: true}, nil) },
		"no answer":    func(raft.RPC) {},
	} {
		t.Run(name, func(t *testing.T) {
			join(t, func(from, to *Transport) {
				p := away(t, from)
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
					t.Fatalf("before any answer: %v", err)
				default: // there is no room on the way
				}
				answer(<-to.Consumer())
				if f := <-p.Consumer(); f.Response().Success && f.Response().Term == 5 {
					t.Errorf("it is told as %+v, %v", f.Response(), f.Error())
				}
				if err := <-sent; err == nil {
					t.Error("appends go on")
				}
				if from.o.Lease.Runs(5, time.Now()) {
					t.Error("the lease runs")
				}
			})
		})
	}
}

// Raft sends nothing more before there is something new: a long append goes out whole, in
// parts, and is told once.
func TestALongAppendGoesInParts(t *testing.T) {
	join(t, func(from, to *Transport) {
		p := away(t, from)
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
			t.Fatal(err, len(args.Entries))
		}
		f := <-p.Consumer()
		if e := f.Request().Entries; e[len(e)-1].Index != 109 || f.Response().LastLog != 109 {
			t.Errorf("%+v is told", f.Response())
		}
		parts, all := 0, 0
		for n := range got {
			parts, all = parts+1, all+n
		}
		if parts < 2 || all != 9 {
			t.Errorf("%d entries in %d parts", all, parts)
		}
	})
}

// A node that stops leaves no pipeline behind, which is what the end of the bubble proves.
func TestStopsWithAPipeline(t *testing.T) {
	join(t, func(from, to *Transport) {
		p := away(t, from)
		if _, err := p.AppendEntries(entries(0, 1, 10), &raft.AppendEntriesResponse{}); err != nil {
			t.Fatal(err)
		}
		<-to.Consumer()
		_ = from.Close()
		if _, err := p.AppendEntries(entries(1, 1, 10), &raft.AppendEntriesResponse{}); err == nil {
			t.Error("an append goes out after the end")
		}
		if _, err := from.AppendEntriesPipeline("n2/i", "n2/i"); err == nil {
			t.Error("a pipeline begins after the end")
		}
		_ = p.Close()
	})
}

// The shortest round trips of late count: a slow disk is no distance.
func TestTheShortestRoundTripCounts(t *testing.T) {
	var d rttTracker
	now := time.Now()
	for i := range 100 {
		d.record("n2", time.Duration(10+i%7)*time.Millisecond, now.Add(time.Duration(i)*100*time.Millisecond))
	}
	if got := d.minRTT("n2"); got != 10*time.Millisecond {
		t.Errorf("the distance is %v", got)
	}
	for i := range 150 {
		d.record("n2", time.Duration(50+i%7)*time.Millisecond, now.Add(10*time.Second+time.Duration(i)*100*time.Millisecond))
	}
	if got := d.minRTT("n2"); got != 50*time.Millisecond || d.minRTT("n3") != 0 {
		t.Errorf("the distance is %v after it has grown", got)
	}
}

// What waits for room is not sent any more once this node has resigned.
func TestNothingFollowsAResignation(t *testing.T) {
	join(t, func(from, to *Transport) {
		p := away(t, from)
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
		from.Resign(5)
		go func() {
			rpc := <-to.Consumer()
			rpc.Respond(&raft.AppendEntriesResponse{Term: 5, Success: true}, nil)
		}()
		if <-p.Consumer(); <-sent != waits {
			t.Error("appends go on after the node has resigned")
		}
	})
}

// A follower that has come near gets single appends again, when it has answered all others.
func TestAPipelineEndsWhereItsFollowerIsNear(t *testing.T) {
	join(t, func(from, to *Transport) {
		go follow(to, func(int) time.Duration { return time.Second })
		p := away(t, from)
		defer p.Close()
		if _, err := p.AppendEntries(entries(0, 1, 10), &raft.AppendEntriesResponse{}); err != nil {
			t.Fatal(err)
		}
		go func() { <-p.Consumer() }()
		from.rtts.mu.Lock()
		from.rtts.peers = nil
		from.rtts.mu.Unlock()
		distant(from, minPipelineRTT/4)
		start := time.Now()
		if _, err := p.AppendEntries(entries(1, 1, 10), &raft.AppendEntriesResponse{}); !errors.Is(err, errNear) {
			t.Errorf("the next append: %v", err)
		}
		if took := time.Since(start); took != time.Second {
			t.Errorf("the answer before it came after %s", took)
		}
	})
}
