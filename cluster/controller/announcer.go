package controller

import (
	"context"
	"sync"
	"time"

	"quorumta/cluster/control"
)

// announceTimeout bounds one attempt to tell the control group of a change.
const announceTimeout = 5 * time.Second

// Announcer tells the control group what has changed of this node since it was
// told last. It belongs to one goroutine.
type Announcer struct {
	controller *Controller
	self       func() control.Member
	telling    chan struct{} // a place for who tells
	tellers    sync.WaitGroup
}

// NewAnnouncer makes an announcer for the node; self is the member that it is now.
func (c *Controller) NewAnnouncer(self func() control.Member) *Announcer {
	return &Announcer{controller: c, self: self, telling: make(chan struct{}, 1)}
}

// Look compares the node with what the map says of it, and tells a difference
// without waiting for the answer.
func (a *Announcer) Look(ctx context.Context, m control.Map) {
	own := a.self()
	if !m.Says(own) {
		return
	}
	select {
	case a.telling <- struct{}{}:
	default:
		return // it is being told
	}
	a.tellers.Go(func() {
		defer func() { <-a.telling }()
		ctx, cancel := context.WithTimeout(ctx, announceTimeout)
		defer cancel()
		if err := a.controller.Order(ctx, Order{Act: Announce, Member: own}); err != nil && ctx.Err() == nil {
			a.controller.o.Log.Warn("failed to update this node's entry in the cluster map", "err", err)
		}
	})
}

// Wait returns when nothing is being told any more.
func (a *Announcer) Wait() { a.tellers.Wait() }
