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
	"quorumta/test/sim"
)

// withPair runs f with two connected transports, without Raft.
func withPair(t *testing.T, f func(from, to *Transport)) {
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

// open opens a transport on a port that is not running yet.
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
		Stream:           port.Open(1, func(string) {}),
		Lease:            leaseOf("n1/i", "n2/i"),
		Term:             func() uint64 { return 5 },
		MustStopSending:  func() bool { return false },
		Passive:          func() bool { return false },
		HeartbeatTimeout: func() time.Duration { return time.Second },
		NoVoteBefore:     time.Now().Add(time.Second),
		IsEmpty:          func() bool { return false },
		IsMember:         func(raft.ServerID) bool { return true },
		SnapshotIndex:    func() uint64 { return 0 },
		HasEntry:         func(index, term uint64) bool { return index == 30 && term == 2 },
		SyncedIndex:      func() uint64 { return math.MaxUint64 },
		CommitIndex:      func() uint64 { return 0 },
		AwaitSynced:      func(<-chan struct{}) error { return nil },
		TraceAppend:      func([]*raft.Log) func(raft.RPCResponse) { return nil },
		BeforeSnapshot: func(_ raft.ServerID, _ *raft.InstallSnapshotRequest, data io.Reader) (io.Reader, error) {
			return data, nil
		},
		Log: hclog.NewNullLogger(),
	})
}

// leaseOf returns a lease for the first of the voters.
func leaseOf(voters ...raft.ServerID) *Lease {
	l := NewLease(800*time.Millisecond, voters[0])
	l.SetVoters(voters)
	return l
}

func heartbeat(term uint64) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{ProtocolVersion: 3, Addr: []byte("n1/i"), Term: term}
}

// probe returns an append that has no entries but is not a heartbeat, so it is sent only once.
func probe(term uint64) *raft.AppendEntriesRequest {
	args := heartbeat(term)
	args.PrevLogEntry, args.PrevLogTerm = 1, 1
	return args
}

// Heartbeats go through Raft's main loop like any request, even if Raft installs a handler for them
// (hashicorp/raft#695).
func TestHeartbeatsGoThroughTheMainLoop(t *testing.T) {
	withPair(t, func(from, to *Transport) {
		to.SetHeartbeatHandler(func(rpc raft.RPC) {
			rpc.Respond(nil, errors.New("answered beside the main loop"))
		})
		got := accept(to)
		if err := from.AppendEntries("n2/i", "n2/i", heartbeat(5), &raft.AppendEntriesResponse{}); err != nil {
			t.Fatalf("AppendEntries() = %v, want nil", err)
		}
		<-got
	})
}

// Idle connections are stale after the peer restarts. That must not fail a transfer or an append.
func TestStaleConnectionsAreRetriedAfterPeerRestart(t *testing.T) {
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
				responded := make(chan struct{})
				go func() {
					defer close(responded)
					rpc := <-to.Consumer()
					if _, append := rpc.Command.(*raft.AppendEntriesRequest); append {
						rpc.Respond(&raft.AppendEntriesResponse{Term: 5, Success: true}, nil)
						return
					}
					rpc.Respond(&raft.TimeoutNowResponse{}, nil)
				}()
				if err := call(); err != nil {
					t.Fatalf("%s after a restart of the peer = %v, want nil", name, err)
				}
				<-responded
			}
			stop()
		}
		end()
		running.Wait()
	})
}

// A leader reports no commit index beyond its synced log. A former leader acknowledges an append only after
// syncing its log, which may already contain those entries.
func TestUnsyncedEntriesAreNotCommittedOrAcknowledged(t *testing.T) {
	withPair(t, func(from, to *Transport) {
		settled := make(chan struct{})
		from.o.SyncedIndex = func() uint64 { return 7 }
		to.o.AwaitSynced = func(<-chan struct{}) error { <-settled; return nil }
		responded := make(chan error, 1)
		go func() {
			req := heartbeat(5)
			req.PrevLogEntry, req.PrevLogTerm, req.LeaderCommitIndex = 9, 5, 9
			responded <- from.AppendEntries("n2/i", "n2/i", req, new(raft.AppendEntriesResponse))
		}()
		synctest.Wait()
		select {
		case <-to.Consumer():
			t.Fatal("an append reached Raft before the log was synced")
		case err := <-responded:
			t.Fatalf("AppendEntries() returned %v before the log was synced", err)
		default:
		}
		close(settled)
		rpc := <-to.Consumer()
		if got := rpc.Command.(*raft.AppendEntriesRequest).LeaderCommitIndex; got != 7 {
			t.Errorf("LeaderCommitIndex = %d, want the synced index 7", got)
		}
		rpc.Respond(&raft.AppendEntriesResponse{Term: 5, Success: true}, nil)
		if err := <-responded; err != nil {
			t.Error(err)
		}
		to.o.AwaitSynced = func(<-chan struct{}) error { return errors.New("the disk is gone") }
		if err := from.AppendEntries("n2/i", "n2/i", heartbeat(5), new(raft.AppendEntriesResponse)); err == nil {
			t.Error("AppendEntries() succeeded although the log cannot be synced")
		}
	})
}

// A transport closes even while its log is unsynced, because the disk may have stalled.
func TestStopsWhileTheLogIsNotSynced(t *testing.T) {
	withPair(t, func(from, to *Transport) {
		to.o.AwaitSynced = func(stop <-chan struct{}) error { <-stop; return errors.New("stopped") }
		responded := make(chan error, 1)
		go func() {
			responded <- from.AppendEntries("n2/i", "n2/i", heartbeat(5), new(raft.AppendEntriesResponse))
		}()
		synctest.Wait()
		to.Close()
		if err := <-responded; err == nil {
			t.Error("AppendEntries() succeeded although the log was not synced")
		}
	})
}

// The lease counts from an append's send time, not from its response. A rejection or a response from another
// term renews nothing.
func TestLeaseCountsFromSending(t *testing.T) {
	withPair(t, func(from, to *Transport) {
		response := func(delay time.Duration, resp raft.AppendEntriesResponse) {
			rpc := <-to.Consumer()
			time.Sleep(delay)
			rpc.Respond(&resp, nil)
		}
		for desc, resp := range map[string]raft.AppendEntriesResponse{
			"a refusal":            {Term: 5},
			"another term's leave": {Term: 6, Success: true},
		} {
			go response(0, resp)
			if err := from.AppendEntries("n2/i", "n2/i", probe(5), &raft.AppendEntriesResponse{}); err != nil {
				t.Fatal(err)
			}
			if from.o.Lease.IsValid(5, time.Now()) {
				t.Errorf("%s renews the lease", desc)
			}
		}
		go response(500*time.Millisecond, raft.AppendEntriesResponse{Term: 5, Success: true})
		sent := time.Now()
		if err := from.AppendEntries("n2/i", "n2/i", probe(5), &raft.AppendEntriesResponse{}); err != nil {
			t.Fatal(err)
		}
		if !from.o.Lease.IsValid(5, sent.Add(799*time.Millisecond)) || from.o.Lease.IsValid(5, sent.Add(800*time.Millisecond)) {
			t.Error("the lease does not end 800 ms after sending")
		}
		if from.o.Lease.IsValid(4, sent) || from.o.Lease.IsValid(6, sent) {
			t.Error("the lease is valid for another term")
		}
		// A transfer ends the lease before its request is sent.
		go func() {
			rpc := <-to.Consumer()
			if from.o.Lease.IsValid(5, sent) {
				t.Error("the lease is valid while TimeoutNow is in flight")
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
		others    int
		responded []time.Duration // how long before start each was acknowledged
		runs      bool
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
		for i, ago := range c.responded {
			l.confirm(3, ids[i], start.Add(-ago))
			l.confirm(2, ids[i], start) // a late response from an earlier term
		}
		if got := l.IsValid(3, start); got != c.runs {
			t.Errorf("%d followers acknowledged %v ago: IsValid() = %t, want %t", c.others, c.responded, got, c.runs)
		}
		if l.End(3); l.IsValid(3, start) {
			t.Errorf("%d followers: IsValid() = true after End()", c.others)
		}
	}
}

// During a configuration change, a leader could be elected under either configuration, so the lease needs a
// majority of both.
func TestLeaseKnowsBothConfigurations(t *testing.T) {
	now := time.Now()
	l := NewLease(800*time.Millisecond, "a")
	if l.IsValid(3, now) {
		t.Error("IsValid() = true before SetVoters()")
	}
	l.SetVoters([]raft.ServerID{"a"}, []raft.ServerID{"a", "b"})
	if l.IsValid(3, now) {
		t.Error("IsValid() = true without a response from the new voter")
	}
	l.confirm(3, "b", now)
	if !l.IsValid(3, now) {
		t.Error("IsValid() = false although all voters have responded")
	}
	l.SetVoters([]raft.ServerID{"a", "b", "c"}, []raft.ServerID{"a", "c"})
	if l.IsValid(3, now) {
		t.Error("IsValid() = true with only the voter that is being removed")
	}
	l.SetVoters([]raft.ServerID{"b", "c"})
	l.confirm(3, "c", now)
	if !l.IsValid(3, now) {
		t.Error("IsValid() = false for a majority that excludes this replica")
	}
}

// An empty replica has no configuration, and grants no vote.
func TestBlankReplicaGivesNoVote(t *testing.T) {
	withPair(t, func(from, to *Transport) {
		to.o.IsEmpty = func() bool { return true }
		to.o.NoVoteBefore = time.Now()
		go func() {
			select {
			case <-to.Consumer():
				t.Error("a vote request reached Raft")
			case <-to.done:
			}
		}()
		from.campaigns.grantedTerm.Store(5)
		vote := &raft.RequestVoteRequest{Term: 5, LeadershipTransfer: true}
		var voted raft.RequestVoteResponse
		if err := from.RequestVote("n2/i", "n2/i", vote, &voted); err != nil || voted.Granted {
			t.Errorf("RequestVote() = %+v, %v, want a denial", voted, err)
		}
		var would raft.RequestPreVoteResponse
		if err := from.RequestPreVote("n2/i", "n2/i", &raft.RequestPreVoteRequest{Term: 5}, &would); err != nil || would.Granted {
			t.Errorf("RequestPreVote() = %+v, %v, want a denial", would, err)
		}
	})
}

// An append is limited in bytes, keeps at least one entry, and commits nothing beyond its last entry.
func TestAppendsAreTruncatedByBytes(t *testing.T) {
	entry := func(i uint64, size int) *raft.Log { return &raft.Log{Index: i, Data: make([]byte, size)} }
	args := &raft.AppendEntriesRequest{PrevLogEntry: 9, LeaderCommitIndex: 100}
	for i := uint64(10); i < 74; i++ {
		args.Entries = append(args.Entries, entry(i, 512<<10))
	}
	truncateAppend(args, appendLimit)
	if n := len(args.Entries); n != 7 || args.LeaderCommitIndex != 16 {
		t.Errorf("kept %d entries of 512 KiB with commit index %d, want 7 and 16", n, args.LeaderCommitIndex)
	}
	args = &raft.AppendEntriesRequest{PrevLogEntry: 9, LeaderCommitIndex: 8, Entries: []*raft.Log{entry(10, 5<<20)}}
	truncateAppend(args, appendLimit)
	if len(args.Entries) != 1 || args.LeaderCommitIndex != 8 {
		t.Errorf("an oversized entry: kept %d with commit index %d, want 1 and 8", len(args.Entries), args.LeaderCommitIndex)
	}
	args = &raft.AppendEntriesRequest{PrevLogEntry: 9, LeaderCommitIndex: 12}
	if truncateAppend(args, appendLimit); args.LeaderCommitIndex != 9 {
		t.Errorf("commit index without entries = %d, want 9", args.LeaderCommitIndex)
	}
}

// A node may have made a promise to a leader before it restarted. Until that expires, it votes only in a
// leadership transfer.
func TestVotesAreWithheldAfterARestart(t *testing.T) {
	withPair(t, func(from, to *Transport) {
		from.campaigns.grantedTerm.Store(9)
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
			t.Error("a vote was granted during the grace period")
		}
		go grant()
		if !vote(true) {
			t.Error("the vote for a leadership transfer was denied")
		}
		time.Sleep(time.Second)
		go grant()
		if !vote(false) {
			t.Error("the vote was denied after the grace period")
		}
		go grant()
		if !preVote() {
			t.Error("the pre-vote was denied after the grace period")
		}
	})
}

// A node with a slow disk sends no appends and does not campaign.
func TestSlowDiskStopsAppendsAndCampaigns(t *testing.T) {
	withPair(t, func(from, _ *Transport) {
		from.o.MustStopSending = func() bool { return true }
		if err := from.AppendEntries("n2/i", "n2/i", heartbeat(5), &raft.AppendEntriesResponse{}); !errors.Is(err, errDiskSlow) {
			t.Errorf("AppendEntries() = %v, want errSilent", err)
		}
		if err := from.RequestPreVote("n2/i", "n2/i", &raft.RequestPreVoteRequest{}, &raft.RequestPreVoteResponse{}); !errors.Is(err, errPassive) {
			t.Errorf("RequestPreVote() = %v, want errPassive", err)
		}
	})
}

// A passive node campaigns only after the others have had their turn.
func TestCampaignDelayExpires(t *testing.T) {
	var m campaignDelay
	now := time.Now()
	for at, want := range []bool{true, true, true, false, false} {
		if got := m.deferAttempt(now.Add(time.Duration(at)*time.Second), 3*time.Second); got != want {
			t.Errorf("deferAttempt() after %d s = %t, want %t", at, got, want)
		}
	}
	if !m.deferAttempt(now.Add(time.Minute), 3*time.Second) {
		t.Error("deferAttempt() = false at the start of a later election, want true")
	}
}

// Truncation applies both to the bytes sent and to the request that Raft reads afterward.
func TestLargeAppendIsSentTruncated(t *testing.T) {
	withPair(t, func(from, to *Transport) {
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
			t.Errorf("sent %d entries and left %d in the request, want 7 for both", n, len(args.Entries))
		}
	})
}

// A passive node does campaign if no leader is elected for a while.
func TestPassiveNodeCampaignsLate(t *testing.T) {
	withPair(t, func(from, to *Transport) {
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
				t.Errorf("attempt %d: RequestPreVote() granted %t, %v, want errPassive before attempt 3 and a grant then", attempt, resp.Granted, err)
			}
			if resp.Granted {
				return
			}
			time.Sleep(time.Second)
		}
	})
}
