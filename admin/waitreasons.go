package admin

import (
	"context"

	"quorumta/admin/api"
	"quorumta/internal/goroutine"
)

const (
	// maxExplainedMessages is how many messages of a list get wait reasons.
	maxExplainedMessages = 100
	// explainConcurrency limits the concurrent queries to shard leaders.
	explainConcurrency = 8
)

// fillWaitReasons sets the reason why each recipient of the messages is waiting, where it is known.
func (s *messageReader) fillWaitReasons(ctx context.Context, messages []api.Message) {
	slots := make(chan struct{}, explainConcurrency)
	var wg goroutine.Group
	for i := range messages {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			s.explainRecipients(ctx, &messages[i], false)
		})
	}
	wg.Wait()
}

// explainRecipients sets the wait reason of each recipient of m and, if routes is set, its route.
func (s *messageReader) explainRecipients(ctx context.Context, m *api.Message, routes bool) {
	explanations := s.explain(ctx, m.ID, routes)
	for i := range m.Recipients {
		r := &m.Recipients[i]
		r.WaitReason = explanations[r.Index].WaitReason
		r.Route = explanations[r.Index].Route
	}
}
