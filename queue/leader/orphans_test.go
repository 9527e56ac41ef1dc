package leader

import (
	"context"
	"encoding/json"
	"slices"
	"testing"

	"quorumta/internal/rpc"
	"quorumta/queue/event"
)

// claimant is another node's process, which answers queries from its attempt table.
type claimant struct {
	rpc.Members
	boot     uint64
	attempts *AttemptTable
}

func (c claimant) Call(_ context.Context, _, _ string, request []byte) ([]byte, error) {
	var ask AttemptsRequest
	if err := json.Unmarshal(request, &ask); err != nil {
		return nil, err
	}
	return json.Marshal(c.attempts.Respond(c.boot, ask))
}

// A leader that was elected early can ask its predecessor about a claim before the predecessor has learned of
// the commit. The predecessor may then still send the dot, so the claim must not be returned (PROTOCOL 33).
func TestClaimIsNotReturnedWhileItsLeaseMayBeValid(t *testing.T) {
	for _, sends := range []bool{false, true} {
		s, g := newShard(t), accepted(1)
		old := claimant{Members: s, boot: 7, attempts: NewAttemptTable()}
		s.do(g.ID, g.Events...)
		s.do(g.ID, &event.Claimed{Number: 1, Recipients: []uint32{0}, By: event.Process{Node: "n2", Boot: old.boot}})
		s.running.Wait()
		s.leader.opt.Members = old
		s.leader.opt.AwaitExclusive = func(context.Context, uint16, uint64) error {
			if key := (AttemptKey{ID: g.ID, Number: 1}); sends { // just before the lease ends
				old.attempts.Begin(key, []uint32{0})
				old.attempts.RecordFinalDot(key)
			}
			return nil
		}
		s.leader.ResolveOrphanedClaims(t.Context())
		s.running.Wait()
		if returned := slices.Contains(s.kinds, event.KindReturned); returned == sends {
			t.Errorf("dot sent = %t: committed %v, want Returned only if no dot was sent", sends, s.kinds)
		}
	}
}
