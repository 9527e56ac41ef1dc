// Package controller changes the cluster's map: who is a member, and who has
// which shard. The leader of the control group decides; other nodes send it what
// they are asked to order.
package controller

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"quorumta/cluster/control"
)

const (
	// interval is how often the control leader looks whether anything should
	// change.
	interval = time.Second
	// orderTimeout bounds an order whose caller sets no end; while the control
	// group has no leader it is asked for again after orderPause.
	orderTimeout = 10 * time.Second
	orderPause   = 200 * time.Millisecond
	// foundingTimeout bounds how long an order waits for the cluster to be founded. It
	// is shorter than the caller's patience, who is told what is missing.
	foundingTimeout = orderTimeout / 2
)

// ControlGroup is the control group as this node reaches it. Its methods may be called from
// any goroutine.
type ControlGroup interface {
	// Leader is who leads the group, "" while nobody does.
	Leader() string
	// Term is the term of this node's office in the group.
	Term() (term uint64, ok bool)
	// Propose has a change committed, and reports whether it was folded.
	Propose(ctx context.Context, term uint64, change []byte) (folded bool, err error)
	// Map is the map as this node's replica of the group has it.
	Map() control.Map
}

// Options say what a controller works with; every field is needed.
type Options struct {
	Group ControlGroup
	// First is the map to begin with.
	First func() control.Map
	// Sight is what this node has seen of the others.
	Sight Sight
	// Ask has the leader carry an order out, by Here.
	Ask func(ctx context.Context, leader string, o Order) error
	// Again reports whether an order that failed so may be given once more.
	Again func(error) bool
	// NotLeader is the error where the control group cannot decide.
	NotLeader error
	Log       *slog.Logger
}

// Controller is a node's part in the decisions. Its methods are safe for
// concurrent use.
type Controller struct{ o Options }

// New makes a controller.
func New(o Options) *Controller { return &Controller{o} }

// Run decides what should change, while this node leads the control group,
// until ctx ends.
func (c *Controller) Run(ctx context.Context) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		if _, ok := c.o.Group.Term(); ok {
			err := c.decide(ctx, func(m control.Map) ([]control.Event, error) { return control.Next(m, c.o.Sight.facts()), nil })
			if err != nil && ctx.Err() == nil && !c.o.Again(err) {
				c.o.Log.Warn("failed to update the cluster map", "err", err)
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// decide has the control group fold what is decided on its newest map; the
// first of all is the one that the cluster was founded with. It fails as
// Propose does, or with the decision's error.
func (c *Controller) decide(ctx context.Context, decision func(control.Map) ([]control.Event, error)) error {
	for {
		term, ok := c.o.Group.Term()
		if !ok {
			return fmt.Errorf("the control group: %w", c.o.NotLeader)
		}
		m, first := c.o.Group.Map(), c.o.First()
		if err := ctx.Err(); err != nil {
			return err
		}
		if m.Version == 0 && first.Version > 0 {
			return fmt.Errorf("the control group's state is empty, but the cluster map has version %d", first.Version)
		}
		events, err := []control.Event{{Kind: control.Founded, Map: &first}}, error(nil)
		if m.Version > 0 {
			events, err = decision(m)
		}
		if err != nil || len(events) == 0 {
			return err
		}
		decided := control.Change{Base: m.Version, Time: time.Now().UTC(), Events: events}
		change, err := decided.Encode()
		if err != nil {
			return err
		}
		folded, err := c.o.Group.Propose(ctx, term, change)
		if err != nil {
			return fmt.Errorf("the control group: %w", err)
		}
		if !folded {
			continue // decided on a map that is old by now
		}
		c.o.Log.Info("the cluster map has changed", "change", decided.Redacted())
		if m.Version > 0 {
			return nil
		}
	}
}
