package notify

import (
	"context"
	"time"

	"quorumta/internal/timeutil"
)

// sendHeartbeats requests the heartbeat URL while the node can accept mail, until ctx ends. Every node does so by
// itself, so that the heartbeat stops exactly if none can.
func (n *Notifier) sendHeartbeats(ctx context.Context) {
	var (
		last    time.Time
		failing bool
	)
	tick := timeutil.NewAlignedTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		s := n.currentSettings()
		if s.heartbeat == nil || time.Since(last).Round(time.Second) < s.heartbeatInterval || !n.o.AcceptsMail() {
			continue
		}
		last = time.Now()
		err := s.heartbeat.send(ctx, nil)
		n.countAttempt(ctx, s.heartbeat.channel, err)
		switch {
		case err != nil && !failing && ctx.Err() == nil:
			n.o.Log.Warn("failed to request the heartbeat URL", "error", err)
		case err == nil && failing:
			n.o.Log.Info("the heartbeat URL responds again")
		}
		failing = err != nil
	}
}
