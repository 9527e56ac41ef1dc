package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"quorumta/cluster/control"
	"quorumta/internal/encryption"
	"quorumta/internal/errutil"
)

// Values of Command.Act. They may change only with the cluster's format version.
const (
	ActionJoin          = "join"
	ActionRemove        = "remove"
	ActionCreateToken   = "token"
	ActionRedeemToken   = "redeem"
	ActionSetShards     = "shards"
	ActionUpgrade       = "upgrade"
	ActionSkip          = "skip"
	ActionAnnounce      = "announce"
	ActionGrant         = "grant"
	ActionRevoke        = "revoke"
	ActionTrust         = "trust"
	ActionStoreItem     = "keep"
	ActionCordon        = "cordon"
	ActionUncordon      = "uncordon"
	ActionRaiseReplicas = "replicas"

	ActionAbandonKey    = "abandon_key"
	ActionReactivateKey = "reactivate_key"
)

// Command is a command for the leader of the control group.
type Command struct {
	Act     string          `json:"act"`
	Member  control.Member  `json:"member,omitzero"`
	Name    string          `json:"name,omitempty"`
	Force   bool            `json:"force,omitempty"`
	Secret  []byte          `json:"secret,omitempty"`
	Expires time.Time       `json:"expires,omitzero"`
	Count   int             `json:"count,omitempty"`
	Shard   control.ShardID `json:"shard,omitempty"`
	Index   uint64          `json:"index,omitempty"`
	By      string          `json:"by,omitempty"`
	Access  *control.Access `json:"access,omitempty"`

	Before      [][]byte `json:"before,omitempty"`
	Authorities [][]byte `json:"authorities,omitempty"`

	Item *control.Item `json:"item,omitempty"`
	// Content is the item's content. For ActionStoreItem, Index is the number of the previous version, and Count is how
	// many versions to retain.
	Content []byte `json:"content,omitempty"`

	Key encryption.KeyID `json:"key,omitempty"`
}

// ExecuteLocally executes a command on this node, which must lead the control group. If the cluster is still
// bootstrapping, it retries for up to bootstrapTimeout.
func (c *Controller) ExecuteLocally(ctx context.Context, o Command) error {
	ctx, cancel := context.WithTimeout(ctx, bootstrapTimeout)
	defer cancel()
	for {
		err := c.execute(ctx, o)
		if !errors.Is(err, control.ErrBootstrapping) {
			return err
		}
		select {
		case <-time.After(commandRetryDelay):
		case <-ctx.Done():
			return err
		}
	}
}

// execute turns a command into events and commits them.
func (c *Controller) execute(ctx context.Context, o Command) error {
	return c.decideAndCommit(ctx, func(m control.Map) ([]control.Event, error) {
		switch o.Act {
		case ActionJoin:
			events, err := m.Join(o.Member, c.o.Sight.Alive)
			return events, cmp.Or(err, checkReplacement(m, o.Member, c.o.Sight.LiveReports(m)))
		case ActionRemove:
			events, err := m.Remove(o.Name, o.Force, c.o.Sight.Alive)
			if len(events) > 0 && !o.Force {
				err = m.CheckKeysRemain(o.Name, c.o.Sight.keyReports(m).Held)
			}
			return events, err
		case ActionCreateToken:
			return m.MakeToken(o.Secret, c.o.Now(), o.Expires)
		case ActionRedeemToken:
			events, err := m.Redeem(o.Secret, c.o.Now(), o.Member, c.o.Sight.Alive)
			return events, cmp.Or(err, checkReplacement(m, o.Member, c.o.Sight.LiveReports(m)))
		case ActionSetShards:
			return m.SetShardCount(o.Count)
		case ActionRaiseReplicas:
			return m.RaiseReplicas(o.Count)
		case ActionCordon, ActionUncordon:
			return m.Cordon(o.Name, o.Act == ActionCordon)
		case ActionUpgrade:
			return m.Upgrade()
		case ActionSkip:
			return m.Skip(o.Shard, o.Index, o.Force, c.o.Sight.poisonedReplicas(o.Shard))
		case ActionAnnounce:
			return m.Announce(o.Member)
		case ActionGrant:
			if o.Access == nil {
				break
			}
			return m.Grant(*o.Access, c.o.Now())
		case ActionRevoke:
			return m.Revoke(o.Name, o.By, c.o.Now())
		case ActionTrust:
			return m.Trust(o.Before, o.Authorities)
		case ActionStoreItem:
			if o.Item == nil {
				break
			}
			return c.storeItem(m, o)
		case ActionReactivateKey:
			return m.ReactivateKey(o.Key, c.o.Sight.keyReports(m).Held)
		case ActionAbandonKey:
			return m.AbandonKey(o.Key, c.o.Sight.keyReports(m).Held)
		}
		return nil, fmt.Errorf("the leader of the control group is too old to support the command %q; upgrade all nodes, then try again", o.Act)
	})
}

// Submit sends a command to the leader of the control group, and retries for up to commandTimeout while there is
// none. A command may therefore be executed more than once. If an attempt had an unknown outcome, the returned
// error wraps that attempt's error, whatever the later ones report.
func (c *Controller) Submit(ctx context.Context, o Command) error {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	last := c.o.NotLeader
	var unknown error
	for {
		if leader := c.o.Group.Leader(); leader != "" {
			err := c.o.Ask(ctx, leader, o)
			if err == nil {
				return nil
			}
			last = err
			if unknown != nil {
				last = errutil.Mark(err, unknown)
			}
			if !c.o.Again(err) {
				return last
			}
			if unknown == nil && !errors.Is(err, c.o.NotLeader) {
				unknown = err
			}
		}
		select {
		case <-time.After(commandRetryDelay):
		case <-ctx.Done():
			return errutil.Mark(fmt.Errorf("cannot change the cluster's membership or settings: the control group has no quorum; a majority of its members must be running (last error: %w)", last), c.o.NotLeader)
		}
	}
}
