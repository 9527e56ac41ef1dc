package transport

import (
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// emptyAppend returns the append that Raft repeats while its log ends at index and is committed up to commit.
func emptyAppend(index, commit uint64) *raft.AppendEntriesRequest {
	args := probe(5)
	args.PrevLogEntry = index
	args.LeaderCommitIndex = commit
	return args
}

// withIdleFollower runs f with a leader whose follower has acknowledged that the log is committed up to its end, 10. The
// follower calls receive for each later request, and accepts it if that returns true.
func withIdleFollower(t *testing.T, receive func(*raft.AppendEntriesRequest) bool, f func(leader *Transport)) {
	withPair(t, func(from, to *Transport) {
		go func() {
			for first := true; ; first = false {
				select {
				case rpc := <-to.Consumer():
					rpc.Respond(&raft.AppendEntriesResponse{Term: 5, Success: first || receive(rpc.Command.(*raft.AppendEntriesRequest))}, nil)
				case <-to.done:
					return
				}
			}
		}()
		from.RecordStored(10)
		timeAppend(t, from, emptyAppend(10, 10))
		f(from)
	})
}

// timeAppend sends a request, and returns how long that took, rounded down to the precision that the tests need.
func timeAppend(t *testing.T, from *Transport, args *raft.AppendEntriesRequest) time.Duration {
	start := time.Now()
	if err := from.AppendEntries("n2/i", "n2/i", args, &raft.AppendEntriesResponse{}); err != nil {
		t.Errorf("AppendEntries() = %v, want nil", err)
	}
	return time.Since(start).Truncate(10 * time.Millisecond)
}

func TestIdleFollowerIsContactedOncePerInterval(t *testing.T) {
	var last time.Time
	var longestGap time.Duration
	requests, heartbeats := 0, 0
	receive := func(args *raft.AppendEntriesRequest) bool {
		if requests++; requests > 1 {
			longestGap = max(longestGap, time.Since(last))
		}
		if isHeartbeat(args) {
			heartbeats++
		}
		last = time.Now()
		return true
	}
	withIdleFollower(t, receive, func(leader *Transport) {
		end := time.Now().Add(time.Minute)
		var timers sync.WaitGroup
		for timeout, args := range map[time.Duration]*raft.AppendEntriesRequest{
			50 * time.Millisecond: emptyAppend(10, 10), 100 * time.Millisecond: heartbeat(5),
		} {
			timers.Go(func() { // as in Raft
				for time.Now().Before(end) {
					time.Sleep(timeout + rand.N(timeout))
					timeAppend(t, leader, args)
					if !leader.o.Lease.IsValid(5, time.Now().Add(650*time.Millisecond)) {
						t.Error("the lease has not been renewed")
					}
				}
			})
		}
		timers.Wait()
		synctest.Wait()
	})
	if requests > 610 || heartbeats < 200 || longestGap.Truncate(10*time.Millisecond) > maxContactInterval {
		t.Errorf("%d requests in a minute, %d of them heartbeats, with gaps of up to %v; want 600, at least 200, and %v",
			requests, heartbeats, longestGap, maxContactInterval)
	}
}

func TestOnlyRequestsWithoutNewsAreDelayed(t *testing.T) {
	withEntry := emptyAppend(10, 10)
	withEntry.Entries = []*raft.Log{{Index: 11, Term: 5}}
	for name, x := range map[string]struct {
		before  func(*Transport)
		args    *raft.AppendEntriesRequest
		refuses bool
		delayed bool
	}{
		"empty append":    {args: emptyAppend(10, 10), delayed: true},
		"heartbeat":       {args: heartbeat(5), delayed: true},
		"entry":           {args: withEntry},
		"new term":        {args: heartbeat(6)},
		"log has grown":   {before: func(l *Transport) { l.RecordStored(11) }, args: emptyAppend(10, 10)},
		"log grows later": {before: func(l *Transport) { time.AfterFunc(time.Millisecond, func() { l.RecordStored(11) }) }, args: emptyAppend(10, 10)},
		"new commit index": {args: emptyAppend(11, 11), before: func(l *Transport) {
			l.RecordStored(11)
			timeAppend(t, l, emptyAppend(11, 10))
		}},
		"after a rejection": {before: func(l *Transport) { timeAppend(t, l, emptyAppend(10, 10)) }, args: emptyAppend(10, 10), refuses: true},
	} {
		withIdleFollower(t, func(*raft.AppendEntriesRequest) bool { return !x.refuses }, func(leader *Transport) {
			if x.before != nil {
				x.before(leader)
			}
			if took := timeAppend(t, leader, x.args); (took > 0) != x.delayed {
				t.Errorf("%s: the request took %v, want delayed = %t", name, took, x.delayed)
			}
		})
	}
}

func TestDelayedRequestIsDroppedWhenLeadershipEnds(t *testing.T) {
	for want, end := range map[error]func(*Transport){
		errSteppedDown: func(l *Transport) { time.AfterFunc(time.Millisecond, func() { l.StepDown(5) }) },
		errTermEnded:   func(l *Transport) { l.o.Term = func() uint64 { return 6 } },
	} {
		receive := func(*raft.AppendEntriesRequest) bool {
			t.Errorf("a request was sent, want %v", want)
			return true
		}
		withIdleFollower(t, receive, func(leader *Transport) {
			end(leader)
			if err := leader.AppendEntries("n2/i", "n2/i", heartbeat(5), &raft.AppendEntriesResponse{}); !errors.Is(err, want) {
				t.Errorf("AppendEntries() = %v, want %v", err, want)
			}
		})
	}
}
