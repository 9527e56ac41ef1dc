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

	"quorumta/cluster/group/journal"
)

// A leader whose disk hangs passes its lead on (PROTOCOL 30). If it merely fell silent, it
// would be missed only after a heartbeat time-out; it says so while it still can, over the
// connections that its disk does not slow down.
//
// It asks the voters who could succeed it. Once a majority of them is well it lets go of its
// lease, and then offers the lead to the one with the longest log. A request that comes late, or
// from nobody's leader, is refused: it names the term.

// What a leader asks, the kind before the term in 8 bytes, big endian:
//
//	'H'  could you succeed me? The answer is a successor in JSON
//	'O'  the lead is yours; the answer is empty
const (
	askSuccessor     = 'H'
	offerLead        = 'O'
	successionLength = 9
)

// successionTime bounds each of the two questions: two round trips and more where nodes are far
// from each other.
const successionTime = 500 * time.Millisecond

// successor is what a voter answers to a leader that looks for one.
type successor struct {
	// Able: it follows this leader in this term, and its own disk is well.
	Able bool `json:"able"`
	// Draining: it leads only if nobody else does.
	Draining bool `json:"modest,omitempty"`
	// Term and Index are the end of its log.
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`

	id raft.ServerID
}

// isSuccession reports whether a request is about who succeeds a leader.
func isSuccession(request []byte) bool {
	return len(request) == successionLength && (request[0] == askSuccessor || request[0] == offerLead)
}

func successionRequest(kind byte, term uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{kind}, term)
}

// answerSuccession answers the request of a leader, which isSuccession.
func (r *replica) answerSuccession(ctx context.Context, leader raft.ServerID, request []byte) ([]byte, error) {
	term := binary.BigEndian.Uint64(request[1:])
	own := r.asSuccessor(leader, term)
	if request[0] == askSuccessor {
		return json.Marshal(own)
	}
	if !own.Able {
		return nil, fmt.Errorf("this replica does not follow %s in term %d, or cannot succeed it", leader, term)
	}
	return nil, r.trans.Campaign(ctx, term)
}

// asSuccessor is what this replica would be to the leader of the term.
func (r *replica) asSuccessor(leader raft.ServerID, term uint64) successor {
	_, known := r.raft.LeaderWithID()
	if known != leader || r.raft.State() != raft.Follower || r.raft.CurrentTerm() != term ||
		!slices.Contains(r.voters(), r.g.o.Self) || r.g.DiskAge() > wellDisk {
		return successor{}
	}
	at := r.end()
	return successor{Able: true, Draining: r.g.modest(), Term: at.Term, Index: at.Index}
}

// successors are those of the voters that could succeed this node in the term, the one with the
// longest log first, and those that drain last. The voters do not include this node.
func (r *replica) successors(ctx context.Context, term uint64, voters []raft.ServerID) []successor {
	ctx, cancel := context.WithTimeout(ctx, successionTime)
	defer cancel()
	var mu sync.Mutex
	var able []successor
	var asking sync.WaitGroup
	for _, id := range voters {
		asking.Go(func() {
			s := successor{id: id}
			answer, err := r.agent.Call(ctx, string(id), successionRequest(askSuccessor, term))
			if err == nil {
				err = json.Unmarshal(answer, &s)
			}
			if err != nil || !s.Able {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			able = append(able, s)
		})
	}
	asking.Wait()
	slices.SortFunc(able, func(a, b successor) int {
		if a.Draining != b.Draining {
			if a.Draining {
				return 1
			}
			return -1
		}
		at, bt := journal.Position{Term: a.Term, Index: a.Index}, journal.Position{Term: b.Term, Index: b.Index}
		return cmp.Or(bt.Compare(at), cmp.Compare(b.id, a.id))
	})
	return able
}

// passOn offers the lead to one after the other until one stands for election, and returns
// which. This node's lease of the term has ended before.
func (r *replica) passOn(ctx context.Context, term uint64, to []successor) (raft.ServerID, error) {
	errs := []error{errors.New("no replica accepted leadership")}
	for _, s := range to {
		within, cancel := context.WithTimeout(ctx, successionTime)
		_, err := r.agent.Call(within, string(s.id), successionRequest(offerLead, term))
		cancel()
		if err == nil {
			return s.id, nil
		}
		errs = append(errs, fmt.Errorf("%s: %w", s.id, err))
	}
	return "", errors.Join(errs...)
}
