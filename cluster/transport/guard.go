package transport

import "github.com/hashicorp/raft"

// Guard keeps replicas with different histories from confirming each other's entries (PROTOCOL 63). It must be
// safe for concurrent use.
type Guard interface {
	// CheckRequest returns an error if a received request must not reach Raft.
	CheckRequest(rpc raft.RPC) error
	// MayVote reports whether Raft may consider a candidate whose log ends at index and term.
	MayVote(candidate raft.ServerID, index, term uint64) bool
	// BeforeSend is called before a snapshot or an append is sent, other than a heartbeat or an append in a
	// pipeline. It may block, and returns an error if the peer must not get the request.
	BeforeSend(peer raft.ServerID, snapshot bool) error
	// AfterAppend is called with the response to an append other than a heartbeat, or with nil if it failed.
	AfterAppend(peer raft.ServerID, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse)
}

// noGuard is the Guard that allows everything.
type noGuard struct{}

func (noGuard) CheckRequest(raft.RPC) error                { return nil }
func (noGuard) MayVote(raft.ServerID, uint64, uint64) bool { return true }
func (noGuard) BeforeSend(raft.ServerID, bool) error       { return nil }

func (noGuard) AfterAppend(raft.ServerID, *raft.AppendEntriesRequest, *raft.AppendEntriesResponse) {}
