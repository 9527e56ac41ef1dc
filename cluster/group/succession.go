package group

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// A leader whose disk stalls hands over leadership (PROTOCOL 30). If it only stopped sending heartbeats,
// failover would take a heartbeat timeout. Instead it uses connections that do not depend on its disk.
//
// It polls the voters that could succeed it. Once a majority of the voters are healthy, it gives up its lease
// and then offers leadership to the one with the longest log. Each request names the term, so a late request,
// or one from a node that is not the leader, is rejected.

// A request is one byte for its kind, followed by the term in 8 bytes, big endian:
//
//	'H'  can the replica take over? The response is a successor in JSON
//	'O'  take over now; the response is empty
//	'L'  does the replica lead in the term? The response is a Boolean in JSON (election.go)
//	'S'  does the replica suspect the term's leader? The response is a successor in JSON (election.go)
const (
	querySuccessor   = 'H'
	offerLeadership  = 'O'
	queryLeader      = 'L'
	querySuspicion   = 'S'
	successionLength = 9
)

// successionTimeout limits each of the two requests. It allows for more than two round trips between distant
// nodes.
const successionTimeout = 500 * time.Millisecond

// successor is a voter's response to a leader that is looking for a successor.
type successor struct {
	// Eligible is set if the voter follows this leader in this term and has a healthy disk.
	Eligible bool `json:"able"`
	// Draining is set if the voter should lead only when no other can.
	Draining bool `json:"modest,omitempty"`
	// Term and Index are the end of its log.
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`

	id raft.ServerID
}

// isSuccession reports whether request is a succession request.
func isSuccession(request []byte) bool {
	return len(request) == successionLength && slices.Contains([]byte{querySuccessor, offerLeadership, queryLeader, querySuspicion}, request[0])
}

// successionRequest encodes a succession request.
func successionRequest(kind byte, term uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{kind}, term)
}

// handleSuccession serves a request for which isSuccession is true.
func (r *replica) handleSuccession(ctx context.Context, leader raft.ServerID, request []byte) ([]byte, error) {
	term := binary.BigEndian.Uint64(request[1:])
	switch request[0] {
	case queryLeader:
		return json.Marshal(r.isRaftLeader(term))
	case querySuspicion:
		return json.Marshal(r.suspicionResponse(term))
	case querySuccessor:
		return json.Marshal(r.successorResponse(leader, term))
	}
	if !r.successorResponse(leader, term).Eligible {
		return nil, fmt.Errorf("this replica cannot take over leadership from %s in Raft term %d: it is not following that leader, or is not eligible to lead", leader, term)
	}
	return nil, r.transport.Campaign(ctx, term)
}

// successorResponse reports whether this replica could succeed the leader of term, and where its log ends.
func (r *replica) successorResponse(leader raft.ServerID, term uint64) successor {
	_, known := r.raft.LeaderWithID()
	if known != leader || r.raft.State() != raft.Follower || r.raft.CurrentTerm() != term ||
		!slices.Contains(r.voters(), r.g.o.Self) || r.g.OldestPendingIO() > maxHealthyDiskAge {
		return successor{}
	}
	at := r.lastPosition()
	return successor{Eligible: true, Draining: r.g.avoidsLeadership(), Term: at.Term, Index: at.Index}
}

// pollSuccessors queries the voters, which must not include this node, and returns those that could succeed
// it. They are sorted by longest log first, with draining voters last.
func (r *replica) pollSuccessors(ctx context.Context, term uint64, voters []raft.ServerID) []successor {
	candidates := r.pollVoters(ctx, successionRequest(querySuccessor, term), voters, successionTimeout)
	slices.SortFunc(candidates, func(a, b successor) int {
		return cmp.Or(cmp.Compare(boolToInt(a.Draining), boolToInt(b.Draining)), compareCandidates(a, b))
	})
	return candidates
}

// compareCandidates orders replicas by their claim to win an election: the longest log first, and among equal
// logs the draining voters last.
func compareCandidates(a, b successor) int {
	at := logPosition{Term: a.Term, Index: a.Index}
	bt := logPosition{Term: b.Term, Index: b.Index}
	return cmp.Or(bt.Compare(at), cmp.Compare(boolToInt(a.Draining), boolToInt(b.Draining)), cmp.Compare(b.id, a.id))
}

// pollVoters sends a request to the voters, and returns the responses that arrive in time and have Eligible set.
func (r *replica) pollVoters(ctx context.Context, request []byte, voters []raft.ServerID, timeout time.Duration) []successor {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var mu sync.Mutex
	var candidates []successor
	var queries sync.WaitGroup
	for _, id := range voters {
		queries.Go(func() {
			s := successor{id: id}
			resp, err := r.agent.Call(ctx, string(id), request)
			if err == nil {
				err = json.Unmarshal(resp, &s)
			}
			if err != nil || !s.Eligible {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			candidates = append(candidates, s)
		})
	}
	queries.Wait()
	return candidates
}

// offerLeadership offers leadership to each successor in turn until one starts an election, and returns that
// one. This node's lease for the term must already have ended.
func (r *replica) offerLeadership(ctx context.Context, term uint64, to []successor) (raft.ServerID, error) {
	errs := []error{errors.New("no replica on another node accepted leadership of the shard")}
	for _, s := range to {
		timeout, cancel := context.WithTimeout(ctx, successionTimeout)
		_, err := r.agent.Call(timeout, string(s.id), successionRequest(offerLeadership, term))
		cancel()
		if err == nil {
			return s.id, nil
		}
		errs = append(errs, fmt.Errorf("%s: %w", s.id, err))
	}
	return "", errors.Join(errs...)
}
