package controller

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"quorumta/internal/timeutil"
)

const (
	reconfigureInterval = time.Second
	// configChangeTimeout limits one configuration change.
	configChangeTimeout = 10 * time.Second
)

// ReconfigureOptions connects RunReconfiguration to a node's groups. Every field is required.
type ReconfigureOptions struct {
	// Groups returns the groups that have a replica on this node.
	Groups func() []uint16
	// NextStep returns the group's next step. Its action is StepNone if this node is not the leader.
	NextStep func(group uint16) ConfigStep
	// ExecuteStep executes the step, and returns when it is committed.
	ExecuteStep func(ctx context.Context, group uint16, s ConfigStep) error
	Log         *slog.Logger
}

// RunReconfiguration executes the steps of all groups until ctx is done. Groups proceed independently, each with one step at
// a time.
func RunReconfiguration(ctx context.Context, o ReconfigureOptions) {
	var changing sync.WaitGroup
	defer changing.Wait()
	var mu sync.Mutex
	busy := map[uint16]bool{}
	tick := timeutil.NewAlignedTicker(reconfigureInterval)
	defer tick.Stop()
	for {
		for _, group := range o.Groups() {
			mu.Lock()
			waits := busy[group]
			mu.Unlock()
			if waits {
				continue
			}
			step := o.NextStep(group)
			if step.Action == StepNone {
				continue
			}
			mu.Lock()
			busy[group] = true
			mu.Unlock()
			changing.Go(func() {
				changeCtx, cancel := context.WithTimeout(ctx, configChangeTimeout)
				defer cancel()
				if err := o.ExecuteStep(changeCtx, group, step); err != nil && ctx.Err() == nil {
					o.Log.Info("failed to change the shard's Raft configuration", "shard", group, "err", err)
				}
				mu.Lock()
				defer mu.Unlock()
				delete(busy, group)
			})
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}
