package transport

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// ErrTransferExpired means that the term in which leadership was offered has ended.
var ErrTransferExpired = errors.New("the leadership transfer has expired because a new Raft term has begun")

// errNotOffered blocks a vote request that claims a leadership transfer in a term for which none was offered.
var errNotOffered = errors.New("this node refused to start an election: the leader has not offered it leadership in this Raft term")

// campaigns limits a leadership offer to one term. The recipient requests votes with Raft's transfer flag,
// which makes voters ignore their promise to the current leader. That is safe in the term that follows the
// offering leader's, because it gave up its lease first. In any other term it would depose a leader that was
// elected meanwhile, and that may rely on the promise.
type campaigns struct {
	offers chan offer // received by dispatchLoop
	// grantedTerm is the only term in which vote requests may carry the transfer flag.
	grantedTerm atomic.Uint64
	// leaderTerm is the newest term in which a leader has contacted this replica. It is owned by dispatchLoop.
	leaderTerm uint64
}

// offer is an offer of leadership for the term that follows after.
type offer struct {
	afterTerm uint64
	result    chan error // receives the result; buffered
}

// Campaign starts an election immediately, without a pre-vote. Either the leader of term must have given up its
// lease, or every later leader must wait for that lease to end (PROTOCOL 26). It returns ErrTransferExpired if there may
// already be another leader.
func (t *Transport) Campaign(ctx context.Context, term uint64) error {
	o := offer{term, make(chan error, 1)}
	select {
	case t.campaigns.offers <- o:
	case <-ctx.Done():
		return ctx.Err()
	case <-t.done:
		return raft.ErrTransportShutdown
	}
	select {
	case err := <-o.result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-t.done:
		return raft.ErrTransportShutdown
	}
}

// acceptOffer passes an offer to Raft as a TimeoutNow request, unless it is outdated. It runs in dispatchLoop,
// so no append from a later leader can be acknowledged between the check and the request.
func (t *Transport) acceptOffer(o offer) {
	if t.campaigns.leaderTerm > o.afterTerm || t.o.Term() != o.afterTerm {
		o.result <- ErrTransferExpired
		return
	}
	t.campaigns.grantedTerm.Store(o.afterTerm + 1)
	now := &raft.TimeoutNowRequest{RPCHeader: t.header()}
	if !t.forward(raft.RPC{Command: now, RespChan: make(chan raft.RPCResponse, 1)}) {
		o.result <- raft.ErrTransportShutdown
		return
	}
	o.result <- nil
}

// observeRequest updates the election state from a request that is about to be passed to Raft.
func (t *Transport) observeRequest(rpc raft.RPC) {
	switch req := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		t.campaigns.leaderTerm = max(t.campaigns.leaderTerm, req.Term)
		if t.o.OnPromise != nil && req.Term >= t.o.Term() {
			t.o.OnPromise(raft.ServerID(req.ID))
		}
	case *raft.InstallSnapshotRequest:
		t.campaigns.leaderTerm = max(t.campaigns.leaderTerm, req.Term)
	case *raft.RequestPreVoteRequest:
		if t.o.IsAheadOf != nil && t.o.IsAheadOf(req.LastLogTerm, req.LastLogIndex) {
			t.SkipCampaignDelay()
		}
	case *raft.TimeoutNowRequest: // sent by the leader of the current term
		t.campaigns.grantedTerm.Store(t.o.Term() + 1)
	}
}

// admitNewVoter makes Raft consider a candidate that is not yet a voter in this replica's configuration
// (PROTOCOL 56). Raft looks up a request's ID in its configuration but uses the address for everything else,
// so the ID is replaced with this replica's own.
func (t *Transport) admitNewVoter(rpc raft.RPC) {
	as := func(h *raft.RPCHeader, term, index uint64) {
		if t.o.MayBeNewVoter != nil && t.o.MayBeNewVoter(raft.ServerID(h.ID), term, index) {
			h.ID = t.header().ID
		}
	}
	switch req := rpc.Command.(type) {
	case *raft.RequestPreVoteRequest:
		as(&req.RPCHeader, req.LastLogTerm, req.LastLogIndex)
	case *raft.RequestVoteRequest:
		as(&req.RPCHeader, req.LastLogTerm, req.LastLogIndex)
	}
}

// RequestVote implements raft.Transport.
func (t *Transport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if args.LeadershipTransfer && args.Term != t.campaigns.grantedTerm.Load() {
		return errNotOffered
	}
	t.contacts.recordTerm(args.Term)
	return retryIfStale(func() error { return t.NetworkTransport.RequestVote(id, target, args, resp) })
}
