package admin

import (
	"context"

	"quorumta/internal/admin/api"
	"quorumta/internal/system/panics"
)

const (
	// mostExplained is of how many messages of a list it is said why they wait.
	mostExplained = 100
	// askedAtOnce is of how many the leaders of their shards are asked at a time.
	askedAtOnce = 8
)

// explainSome has messages say why they wait.
func (s *Server) explainSome(ctx context.Context, messages []api.Message) {
	if s.explain == nil {
		return
	}
	turn := make(chan struct{}, askedAtOnce)
	var wg panics.Group
	for i := range messages {
		m := &messages[i]
		turn <- struct{}{}
		wg.Go(func() {
			defer func() { <-turn }()
			for n, x := range s.explain(ctx, m.ID, false) {
				if int(n) < len(m.Recipients) {
					m.Recipients[n].Waits = x.Waits
				}
			}
		})
	}
	wg.Wait()
}
