package admin

import (
	"context"

	"quorumta/internal/admin/api"
	"quorumta/internal/system/panics"
)

const (
	// maxExplained is how many messages of a list get wait reasons.
	maxExplained = 100
	// explainConcurrency limits the concurrent queries to shard leaders.
	explainConcurrency = 8
)

// fillWaitReasons sets the reason why each recipient of the messages is waiting, where it is known.
func (s *Server) fillWaitReasons(ctx context.Context, messages []api.Message) {
	if s.explain == nil {
		return
	}
	slots := make(chan struct{}, explainConcurrency)
	var wg panics.Group
	for i := range messages {
		m := &messages[i]
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			for n, x := range s.explain(ctx, m.ID, false) {
				if int(n) < len(m.Recipients) {
					m.Recipients[n].WaitReason = x.WaitReason
				}
			}
		})
	}
	wg.Wait()
}
