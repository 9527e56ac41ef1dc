package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/cluster/wire"
	"quorumta/internal/test/sim"
)

// join gives f the transports of two replicas without Raft: it sends from the
// first to the second.
func join(t *testing.T, f func(from, to *Transport)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		net := sim.NewNetwork()
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 2)
		var both []*Transport
		for _, name := range []string{"n1", "n2"} {
			port, w := open(t, net, name)
			go func() { ended <- port.Run(ctx) }()
			both = append(both, w)
		}
		synctest.Wait()
		f(both[0], both[1])
		for _, w := range both {
			w.Close()
		}
		cancel()
		<-ended
		<-ended
	})
}

// open opens one of the two transports, on a port that does not run yet.
func open(t testing.TB, net *sim.Network, name string) (*wire.Port, *Transport) {
	t.Helper()
	port, err := wire.New(wire.Options{
		Self: name + "/i", Cluster: "c", Listen: name + ":1",
		Members: map[string]string{"n1": "n1:1", "n2": "n2:1"},
		Network: net.Host(name), Log: slog.New(slog.DiscardHandler), Meter: noop.NewMeterProvider().Meter(""),
	})
	if err != nil {
		t.Fatal(err)
	}
	return port, New(Options{
		Stream:    port.Open(1, func(string) {}),
		Framed:    func() bool { return true },
		Lease:     leaseOf("n1/i", "n2/i"),
		Term:      func() uint64 { return 5 },
		Silent:    func() bool { return false },
		Passive:   func() bool { return false },
		Patience:  func() time.Duration { return time.Second },
		Grace:     time.Now().Add(time.Second),
		Blank:     func() bool { return false },
		Member:    func(raft.ServerID) bool { return true },
		Snapshot:  func() uint64 { return 0 },
		Holds:     func(index, term uint64) bool { return index == 30 && term == 2 },
		Synced:    func() uint64 { return math.MaxUint64 },
		Committed: func() uint64 { return 0 },
		Settle:    func(<-chan struct{}) error { return nil },
		Traced:    func([]*raft.Log) func(raft.RPCResponse) { return nil },
		Send: func(_ raft.ServerID, _ *raft.InstallSnapshotRequest, data io.Reader) (io.Reader, error) {
			return data, nil
		},
		Log: hclog.NewNullLogger(),
	})
}

// leaseOf is the lease of the first of the voters.
func leaseOf(voters ...raft.ServerID) *Lease {
	l := NewLease(800*time.Millisecond, voters[0])
	l.SetVoters(voters)
	return l
}

func heartbeat(term uint64) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: 3, Addr: []byte("n1/i")}, Term: term}
}

// probe is an append without entries that is no heartbeat: it is sent once.
func probe(term uint64) *raft.AppendEntriesRequest {
	args := heartbeat(term)
	args.PrevLogEntry, args.PrevLogTerm = 1, 1
	return args
}

// A heartbeat goes the way of every request, through the main loop, whatever
// handler Raft installs for it (hashicorp/raft#695).
func TestHeartbeatsGoThroughTheMainLoop(t *testing.T) {
	join(t, func(from, to *Transport) {
		to.SetHeartbeatHandler(func(rpc raft.RPC) {
			rpc.Respond(nil, errors.New("answered beside the main loop"))
		})
		for _, framed := range []bool{false, true} {
			from.o.Framed = func() bool { return framed }
			got := accept(to)
			if err := from.AppendEntries("n2/i", "n2/i", heartbeat(5), &raft.AppendEntriesResponse{}); err != nil {
				t.Fatalf("framed is %t: %v", framed, err)
			}
			<-got
		}
	})
}

// Connections that are kept for later lead to a process that has gone when the peer was
// started again: no handover, vote or append fails for that.
func TestAPeerThatWasStartedAgainIsReached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := sim.NewNetwork()
		var running sync.WaitGroup
		start := func(name string) (w *Transport, stop func()) {
			ctx, cancel := context.WithCancel(t.Context())
			port, w := open(t, net, name)
			running.Go(func() { _ = port.Run(ctx) })
			synctest.Wait()
			return w, func() {
				w.Close()
				cancel()
				synctest.Wait()
			}
		}
		from, end := start("n1")
		calls := map[string]func() error{
			"a handover": func() error {
				return from.TimeoutNow("n2/i", "n2/i", &raft.TimeoutNowRequest{}, new(raft.TimeoutNowResponse))
			},
			"an append": func() error {
				return from.AppendEntries("n2/i", "n2/i", heartbeat(5), new(raft.AppendEntriesResponse))
			},
		}
		for range 3 {
			to, stop := start("n2")
			for name, call := range calls {
				answered := make(chan struct{})
				go func() {
					defer close(answered)
					rpc := <-to.Consumer()
					if _, append := rpc.Command.(*raft.AppendEntriesRequest); append {
						rpc.Respond(&raft.AppendEntriesResponse{Term: 5, Success: true}, nil)
						return
					}
					rpc.Respond(&raft.TimeoutNowResponse{}, nil)
				}()
				if err := call(); err != nil {
					t.Fatalf("%s: %v", name, err)
				}
				<-answered
			}
			stop()
		}
		end()
		running.Wait()
	})
}

// A leader whose own log is not synced says of nothing beyond that it is committed,
// and who has led answers an append only once its log is: the append may be of
// entries that it has.
func TestNothingIsSaidOfWhatIsNotSynced(t *testing.T) {
	join(t, func(from, to *Transport) {
		settled := make(chan struct{})
		from.o.Synced = func() uint64 { return 7 }
		to.o.Settle = func(<-chan struct{}) error { <-settled; return nil }
		answered := make(chan error, 1)
		go func() {
			req := heartbeat(5)
			req.PrevLogEntry, req.PrevLogTerm, req.LeaderCommitIndex = 9, 5, 9
			answered <- from.AppendEntries("n2/i", "n2/i", req, new(raft.AppendEntriesResponse))
		}()
		synctest.Wait()
		select {
		case <-to.Consumer():
			t.Fatal("an append is taken before the log is synced")
		case err := <-answered:
			t.Fatalf("an append is answered before the log is synced: %v", err)
		default:
		}
		close(settled)
		rpc := <-to.Consumer()
		if got := rpc.Command.(*raft.AppendEntriesRequest).LeaderCommitIndex; got != 7 {
			t.Errorf("a leader with 7 entries synced says that %d are committed", got)
		}
		rpc.Respond(&raft.AppendEntriesResponse{Term: 5, Success: true}, nil)
		if err := <-answered; err != nil {
			t.Error(err)
		}
		to.o.Settle = func(<-chan struct{}) error { return errors.New("the disk is gone") }
		if err := from.AppendEntries("n2/i", "n2/i", heartbeat(5), new(raft.AppendEntriesResponse)); err == nil {
			t.Error("whose log is never synced says yes")
		}
	})
}

// A replica stops although its log is not synced: its disk may hang.
func TestStopsWhileTheLogIsNotSynced(t *testing.T) {
	join(t, func(from, to *Transport) {
		to.o.Settle = func(stop <-chan struct{}) error { <-stop; return errors.New("stopped") }
		answered := make(chan error, 1)
		go func() {
			answered <- from.AppendEntries("n2/i", "n2/i", heartbeat(5), new(raft.AppendEntriesResponse))
		}()
		synctest.Wait()
		to.Close()
		if err := <-answered; err == nil {
			t.Error("an append is answered with yes, whose log is not synced")
		}
	})
}

// The lease counts from when an append was sent, not from when its answer was
// read; an answer of another term, or a refusal, renews nothing.
func TestLeaseCountsFromSending(t *testing.T) {
	join(t, func(from, to *Transport) {
		answer := func(delay time.Duration, resp raft.AppendEntriesResponse) {
			rpc := <-to.Consumer()
			time.Sleep(delay)
			rpc.Respond(&resp, nil)
		}
		for what, resp := range map[string]raft.AppendEntriesResponse{
			"a refusal":            {Term: 5},
			"another term's leave": {Term: 6, Success: true},
		} {
			go answer(0, resp)
			if err := from.AppendEntries("n2/i", "n2/i", probe(5), &raft.AppendEntriesResponse{}); err != nil {
				t.Fatal(err)
			}
			if from.o.Lease.Runs(5, time.Now()) {
				t.Errorf("%s renews the lease", what)
			}
		}
		go answer(500*time.Millisecond, raft.AppendEntriesResponse{Term: 5, Success: true})
		sent := time.Now()
		if err := from.AppendEntries("n2/i", "n2/i", probe(5), &raft.AppendEntriesResponse{}); err != nil {
			t.Fatal(err)
		}
		if !from.o.Lease.Runs(5, sent.Add(799*time.Millisecond)) || from.o.Lease.Runs(5, sent.Add(800*time.Millisecond)) {
			t.Error("the lease does not end 800 ms after sending")
		}
		if from.o.Lease.Runs(4, sent) || from.o.Lease.Runs(6, sent) {
			t.Error("another term has the lease")
		}
		// Offering the lead to another ends it before the offer is sent.
		go func() {
			rpc := <-to.Consumer()
			if from.o.Lease.Runs(5, sent) {
				t.Error("the lease runs while the offer is under way")
			}
			rpc.Respond(&raft.TimeoutNowResponse{}, nil)
		}()
		if err := from.TimeoutNow("n2/i", "n2/i", &raft.TimeoutNowRequest{}, &raft.TimeoutNowResponse{}); err != nil {
			t.Fatal(err)
		}
	})
}

func TestLeaseNeedsAMajority(t *testing.T) {
	start := time.Now()
	for _, c := range []struct {
		others   int
		answered []time.Duration // when each answered, before start
		runs     bool
	}{
		{0, nil, true},
		{1, nil, false},
		{1, []time.Duration{0}, true},
		{2, []time.Duration{0}, true},
		{2, []time.Duration{900 * time.Millisecond, 700 * time.Millisecond}, true},
		{2, []time.Duration{900 * time.Millisecond, 900 * time.Millisecond}, false},
		{4, []time.Duration{0}, false},
		{4, []time.Duration{0, 900 * time.Millisecond}, false},
		{4, []time.Duration{0, 700 * time.Millisecond}, true},
	} {
		var ids []raft.ServerID
		for i := range c.others {
			ids = append(ids, raft.ServerID(fmt.Sprint(i)))
		}
		l := leaseOf(append([]raft.ServerID{"self"}, ids...)...)
		for i, ago := range c.answered {
			l.confirm(3, ids[i], start.Add(-ago))
			l.confirm(2, ids[i], start) // late, of a term gone by
		}
		if got := l.Runs(3, start); got != c.runs {
			t.Errorf("%d others, answered before %v: runs is %t", c.others, c.answered, got)
		}
		if l.End(3); l.Runs(3, start) {
			t.Errorf("%d others: a lease that was ended runs", c.others)
		}
	}
}

// While a configuration is being changed, somebody could be elected under the
// old one and under the new one: the lease needs a majority of both.
func TestLeaseKnowsBothConfigurations(t *testing.T) {
	now := time.Now()
	l := NewLease(800*time.Millisecond, "a")
	if l.Runs(3, now) {
		t.Error("a lease runs before it is known who votes")
	}
	l.SetVoters([]raft.ServerID{"a"}, []raft.ServerID{"a", "b"})
	if l.Runs(3, now) {
		t.Error("the lease runs, and the one to be added was not heard of")
	}
	l.confirm(3, "b", now)
	if !l.Runs(3, now) {
		t.Error("the lease does not run with everybody's answer")
	}
	l.SetVoters([]raft.ServerID{"a", "b", "c"}, []raft.ServerID{"a", "c"})
	if l.Runs(3, now) {
		t.Error("the lease runs by the voice of the one to be removed")
	}
	l.SetVoters([]raft.ServerID{"b", "c"})
	l.confirm(3, "c", now)
	if !l.Runs(3, now) {
		t.Error("a majority without this replica does not do")
	}
}

// A replica that has nothing knows nobody it could vote for.
func TestBlankReplicaGivesNoVote(t *testing.T) {
	join(t, func(from, to *Transport) {
		to.o.Blank = func() bool { return true }
		to.o.Grace = time.Now()
		go func() {
			select {
			case <-to.Consumer():
				t.Error("a request for a vote came through")
			case <-to.done:
			}
		}()
		from.campaigns.granted.Store(5)
		vote := &raft.RequestVoteRequest{Term: 5, LeadershipTransfer: true}
		var voted raft.RequestVoteResponse
		if err := from.RequestVote("n2/i", "n2/i", vote, &voted); err != nil || voted.Granted {
			t.Errorf("a vote: %+v, %v", voted, err)
		}
		var would raft.RequestPreVoteResponse
		if err := from.RequestPreVote("n2/i", "n2/i", &raft.RequestPreVoteRequest{Term: 5}, &would); err != nil || would.Granted {
			t.Errorf("a pre-vote: %+v, %v", would, err)
		}
	})
}

// An append is cut by bytes, at least one entry is left, and it never commits
// more than it vouches for.
func TestAppendsAreCut(t *testing.T) {
	entry := func(i uint64, size int) *raft.Log { return &raft.Log{Index: i, Data: make([]byte, size)} }
	args := &raft.AppendEntriesRequest{PrevLogEntry: 9, LeaderCommitIndex: 100}
	for i := uint64(10); i < 74; i++ {
		args.Entries = append(args.Entries, entry(i, 512<<10))
	}
	truncateAppend(args, appendLimit)
	if n := len(args.Entries); n != 7 || args.LeaderCommitIndex != 16 {
		t.Errorf("%d entries of half a MiB, commit %d", n, args.LeaderCommitIndex)
	}
	args = &raft.AppendEntriesRequest{PrevLogEntry: 9, LeaderCommitIndex: 8, Entries: []*raft.Log{entry(10, 5<<20)}}
	truncateAppend(args, appendLimit)
	if len(args.Entries) != 1 || args.LeaderCommitIndex != 8 {
		t.Errorf("one entry beyond the limit: %d, commit %d", len(args.Entries), args.LeaderCommitIndex)
	}
	args = &raft.AppendEntriesRequest{PrevLogEntry: 9, LeaderCommitIndex: 12}
	if truncateAppend(args, appendLimit); args.LeaderCommitIndex != 9 {
		t.Errorf("an append without entries commits %d", args.LeaderCommitIndex)
	}
}

// Before this start the node may have promised a leader its patience: no vote
// is given until that has run out, but to whom the leader itself named.
func TestVotesAreWithheldAfterARestart(t *testing.T) {
	join(t, func(from, to *Transport) {
		from.campaigns.granted.Store(9)
		grant := func() {
			rpc := <-to.Consumer()
			switch rpc.Command.(type) {
			case *raft.RequestVoteRequest:
				rpc.Respond(&raft.RequestVoteResponse{Term: 9, Granted: true}, nil)
			case *raft.RequestPreVoteRequest:
				rpc.Respond(&raft.RequestPreVoteResponse{Term: 9, Granted: true}, nil)
			}
		}
		vote := func(transfer bool) bool {
			var resp raft.RequestVoteResponse
			if err := from.RequestVote("n2/i", "n2/i", &raft.RequestVoteRequest{Term: 9, LeadershipTransfer: transfer}, &resp); err != nil {
				t.Fatal(err)
			}
			return resp.Granted
		}
		preVote := func() bool {
			var resp raft.RequestPreVoteResponse
			if err := from.RequestPreVote("n2/i", "n2/i", &raft.RequestPreVoteRequest{Term: 9}, &resp); err != nil {
				t.Fatal(err)
			}
			return resp.Granted
		}
		if vote(false) || preVote() {
			t.Error("a vote within the heartbeat time-out")
		}
		go grant()
		if !vote(true) {
			t.Error("no vote for whom the leader named")
		}
		time.Sleep(time.Second)
		go grant()
		if !vote(false) {
			t.Error("no vote after the time-out")
		}
		go grant()
		if !preVote() {
			t.Error("no pre-vote after the time-out")
		}
	})
}

// A silent node sends no appends and does not campaign.
func TestSilence(t *testing.T) {
	join(t, func(from, _ *Transport) {
		from.o.Silent = func() bool { return true }
		if err := from.AppendEntries("n2/i", "n2/i", heartbeat(5), &raft.AppendEntriesResponse{}); !errors.Is(err, errSilent) {
			t.Error(err)
		}
		if err := from.RequestPreVote("n2/i", "n2/i", &raft.RequestPreVoteRequest{}, &raft.RequestPreVoteResponse{}); !errors.Is(err, errPassive) {
			t.Error(err)
		}
	})
}

// A draining node campaigns only when nobody else seems able to.
func TestModesty(t *testing.T) {
	var m campaignDelay
	now := time.Now()
	for at, want := range []bool{true, true, true, false, false} {
		if got := m.shouldDefer(now.Add(time.Duration(at)*time.Second), 3*time.Second); got != want {
			t.Errorf("attempt after %d s: held is %t", at, got)
		}
	}
	if !m.shouldDefer(now.Add(time.Minute), 3*time.Second) {
		t.Error("the next time begins without modesty")
	}
}

// The cut reaches the wire, and what Raft sees of the request afterwards.
func TestLongAppendIsSentCut(t *testing.T) {
	join(t, func(from, to *Transport) {
		args := heartbeat(5)
		for i := range 64 {
			args.Entries = append(args.Entries, &raft.Log{Index: uint64(i + 1), Data: make([]byte, 512<<10)})
		}
		got := make(chan int, 1)
		go func() {
			rpc := <-to.Consumer()
			got <- len(rpc.Command.(*raft.AppendEntriesRequest).Entries)
			rpc.Respond(&raft.AppendEntriesResponse{Term: 5, Success: true}, nil)
		}()
		if err := from.AppendEntries("n2/i", "n2/i", args, &raft.AppendEntriesResponse{}); err != nil {
			t.Fatal(err)
		}
		if n := <-got; n != 7 || len(args.Entries) != n {
			t.Errorf("%d entries were sent, Raft believes in %d", n, len(args.Entries))
		}
	})
}

// A passive node does campaign when it goes on without a leader.
func TestPassiveNodeCampaignsLate(t *testing.T) {
	join(t, func(from, to *Transport) {
		from.o.Passive = func() bool { return true }
		time.Sleep(2 * time.Second)
		go func() {
			rpc := <-to.Consumer()
			rpc.Respond(&raft.RequestPreVoteResponse{Term: 9, Granted: true}, nil)
		}()
		for attempt := range 5 {
			var resp raft.RequestPreVoteResponse
			err := from.RequestPreVote("n2/i", "n2/i", &raft.RequestPreVoteRequest{Term: 9}, &resp)
			if late := attempt >= 3; late != resp.Granted || errors.Is(err, errPassive) == late {
				t.Errorf("attempt %d: granted %t, %v", attempt, resp.Granted, err)
			}
			if resp.Granted {
				return
			}
			time.Sleep(time.Second)
		}
	})
}
