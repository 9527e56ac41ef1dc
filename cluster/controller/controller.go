package controller

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"quorumta/cluster/control"
	"quorumta/internal/encryption"
	"quorumta/internal/errutil"
	"quorumta/internal/timeutil"
)

const (
	// controlInterval is how often the control group's leader checks whether the map should change.
	controlInterval = time.Second
	// commandTimeout limits a command. While the control group has no leader, the command is retried every
	// commandRetryDelay.
	commandTimeout    = 10 * time.Second
	commandRetryDelay = 200 * time.Millisecond
	// bootstrapTimeout limits a command on the leader, which may wait for the cluster to bootstrap. It is
	// shorter than commandTimeout so that the caller learns the reason.
	bootstrapTimeout = commandTimeout / 2
)

// ControlGroup is this node's interface to the control group. It must be safe for concurrent use.
type ControlGroup interface {
	// Leader returns the name of the group's leader, or "".
	Leader() string
	// Term returns the term in which this node is the group's active leader.
	Term() (term uint64, ok bool)
	// Propose commits a change, and reports whether it was applied or rejected.
	Propose(ctx context.Context, term uint64, change []byte) (applied bool, err error)
	// Map returns the cluster map in this node's replica of the group.
	Map() control.Map
}

// Options configures a Controller. Every field except Now, Ring and Content is required.
type Options struct {
	Group ControlGroup
	// InitialMap returns the initial cluster map.
	InitialMap func() control.Map
	// Observation provides this node's observations of the cluster.
	Observation Observation
	// Forward sends a command to the leader, which executes it with ExecuteLocally.
	Forward func(ctx context.Context, leader string, o Command) error
	// IsRetryable reports whether a command that failed with the error may be retried.
	IsRetryable func(error) bool
	// ErrNotLeader is the error to return if the control group has no usable leader.
	ErrNotLeader error
	// Now returns the time by which tokens and permissions expire. Nil means this node's clock.
	Now func() time.Time
	// Ring returns this node's encryption keys, and Content an item's decrypted content from its replica. If they
	// are nil, the controller leaves the keys alone.
	Ring    func() *encryption.Ring
	Content func(control.Item) ([]byte, error)
	Log     *slog.Logger
}

// Controller executes or forwards changes to the cluster map. It is safe for concurrent use.
type Controller struct{ o Options }

// New returns a Controller.
func New(o Options) *Controller {
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Ring == nil {
		o.Ring = func() *encryption.Ring { return nil }
	}
	return &Controller{o}
}

// Run periodically commits the changes that control.NextEvents calls for while this node leads the control group,
// until ctx is done.
func (c *Controller) Run(ctx context.Context) {
	tick := timeutil.NewAlignedTicker(controlInterval)
	defer tick.Stop()
	for {
		if _, ok := c.o.Group.Term(); ok {
			err := c.decideAndCommit(ctx, func(m control.Map) ([]control.Event, error) {
				return control.NextEvents(m, c.o.Observation.observedState()), nil
			})
			if err == nil {
				err = c.updateKeys(ctx)
			}
			if err != nil && ctx.Err() == nil && !c.o.IsRetryable(err) {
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

// decideAndCommit calls decision on the newest map and commits the resulting events, retrying if the map
// changes meanwhile. If the control group has no map yet, it commits the initial map first.
func (c *Controller) decideAndCommit(ctx context.Context, decision func(control.Map) ([]control.Event, error)) error {
	for {
		term, ok := c.o.Group.Term()
		if !ok {
			return errutil.Mark(errors.New("cannot change the cluster's membership or settings: this node is not the leader of the control group"), c.o.ErrNotLeader)
		}
		m := c.o.Group.Map()
		initial := c.o.InitialMap()
		if err := ctx.Err(); err != nil {
			return err
		}
		if m.Version == 0 && initial.Version > 0 {
			return fmt.Errorf("this node's data is inconsistent: it has version %d of the cluster's membership list, but the Raft log that stores the list is empty", initial.Version)
		}
		events := []control.Event{{Kind: control.Bootstrapped, Map: &initial}}
		err := error(nil)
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
		applied, err := c.o.Group.Propose(ctx, term, change)
		if err != nil {
			return fmt.Errorf("cannot commit a change to the cluster's membership or settings: %w", err)
		}
		if !applied {
			continue // the map has changed since the decision
		}
		c.o.Log.Info("the cluster map has changed", "change", decided.Redacted())
		if m.Version > 0 {
			return nil
		}
	}
}
