package controller

import (
	"context"
	"sync"
	"time"

	"quorumta/cluster/control"
)

// announceTimeout limits one attempt to announce a change.
const announceTimeout = 5 * time.Second

// Announcer keeps this node's entry in the cluster map up to date. It is not safe for concurrent use.
type Announcer struct {
	controller *Controller
	self       func() control.Member
	inFlight   chan struct{} // holds a value while an announcement is in flight
	running    sync.WaitGroup
}

// NewAnnouncer returns an Announcer. self returns this node's current details.
func (c *Controller) NewAnnouncer(self func() control.Member) *Announcer {
	return &Announcer{controller: c, self: self, inFlight: make(chan struct{}, 1)}
}

// AnnounceChanges compares this node with its entry in m, and announces any difference in the background.
func (a *Announcer) AnnounceChanges(ctx context.Context, m control.Map) {
	own := a.self()
	if !m.NeedsAnnouncement(own) {
		return
	}
	select {
	case a.inFlight <- struct{}{}:
	default:
		return // an announcement is already in flight
	}
	a.running.Go(func() {
		defer func() { <-a.inFlight }()
		ctx, cancel := context.WithTimeout(ctx, announceTimeout)
		defer cancel()
		if err := a.controller.Submit(ctx, Command{Action: ActionAnnounce, Member: own}); err != nil && ctx.Err() == nil {
			a.controller.o.Log.Warn("failed to update this node's entry in the cluster map", "err", err)
		}
	})
}

// Wait blocks until no announcement is in flight.
func (a *Announcer) Wait() { a.running.Wait() }
