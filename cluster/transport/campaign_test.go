package transport

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// A leadership offer reaches Raft as a TimeoutNow, unless its term is over or a later leader has made contact,
// whose lease relies on the voters.
func TestCampaignIsForOneTerm(t *testing.T) {
	withPair(t, func(from, to *Transport) {
		received := make(chan raft.RPC, 1)
		take := func() {
			rpc := <-to.Consumer()
			rpc.Respond(&raft.AppendEntriesResponse{Term: 5}, nil)
			received <- rpc
		}
		if err := to.Campaign(context.Background(), 4); !errors.Is(err, ErrTransferExpired) {
			t.Errorf("Campaign(4) in term 5 = %v, want ErrLate", err)
		}
		go take()
		if err := to.Campaign(context.Background(), 5); err != nil {
			t.Fatal(err)
		}
		if _, ok := (<-received).Command.(*raft.TimeoutNowRequest); !ok {
			t.Error("Raft received no TimeoutNow request")
		}
		query := func(term uint64) error {
			return to.RequestVote("n1/i", "n1/i", &raft.RequestVoteRequest{Term: term, LeadershipTransfer: true}, &raft.RequestVoteResponse{})
		}
		if err := query(7); !errors.Is(err, errNotOffered) {
			t.Errorf("RequestVote() for term 7 with an offer for term 6 = %v, want errNotOffered", err)
		}
		go func() { rpc := <-from.Consumer(); rpc.Respond(&raft.RequestVoteResponse{Term: 6, Granted: true}, nil) }()
		if err := query(6); err != nil {
			t.Error(err)
		}
		go take()
		if err := from.AppendEntries("n2/i", "n2/i", heartbeat(6), &raft.AppendEntriesResponse{}); err != nil {
			t.Fatal(err)
		}
		<-received
		if err := to.Campaign(context.Background(), 5); !errors.Is(err, ErrTransferExpired) {
			t.Errorf("Campaign(5) after contact from term 6 = %v, want ErrLate", err)
		}
	})
}

// A TimeoutNow from the leader permits the transfer flag in the next term.
func TestTimeoutNowGrantsTransferFlag(t *testing.T) {
	withPair(t, func(from, to *Transport) {
		go func() { rpc := <-to.Consumer(); rpc.Respond(&raft.TimeoutNowResponse{}, nil) }()
		header := raft.RPCHeader{ProtocolVersion: 3, Addr: []byte("n1/i")}
		if err := from.TimeoutNow("n2/i", "n2/i", &raft.TimeoutNowRequest{RPCHeader: header}, &raft.TimeoutNowResponse{}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if got := to.campaigns.grantedTerm.Load(); got != 6 {
			t.Errorf("granted term = %d, want 6", got)
		}
	})
}

// A leader that has resigned has no lease, and sends nothing more in its term.
func TestResignEndsLeaseAndStopsSending(t *testing.T) {
	withPair(t, func(from, _ *Transport) {
		from.o.Lease.confirm(5, "n2/i", time.Now())
		if !from.o.Lease.IsValid(5, time.Now()) {
			t.Fatal("the lease is invalid before StepDown()")
		}
		from.StepDown(5)
		from.StepDown(4)
		if from.o.Lease.IsValid(5, time.Now()) {
			t.Error("the lease is still valid after StepDown()")
		}
		if err := from.AppendEntries("n2/i", "n2/i", heartbeat(5), &raft.AppendEntriesResponse{}); !errors.Is(err, errSteppedDown) {
			t.Errorf("AppendEntries() = %v, want errResigned", err)
		}
		if err := from.InstallSnapshot("n2/i", "n2/i", &raft.InstallSnapshotRequest{Term: 5},
			&raft.InstallSnapshotResponse{}, nil); !errors.Is(err, errSteppedDown) {
			t.Errorf("InstallSnapshot() = %v, want errResigned", err)
		}
		if err := from.checkMaySend(6); err != nil {
			t.Errorf("checkMaySend() in the next term = %v, want nil", err)
		}
	})
}
