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

// Values of Command.Action. They may change only with the cluster's format version.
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
	Action  string          `json:"act"`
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

	PreviousAuthorities [][]byte `json:"before,omitempty"`
	Authorities         [][]byte `json:"authorities,omitempty"`

	Item *control.Item `json:"item,omitempty"`
	// Content is the item's content. For ActionStoreItem, Index is the number of the previous version, and Count is how
	// many versions to retain.
	Content []byte `json:"content,omitempty"`

	Key encryption.KeyID `json:"key,omitempty"`
}

// ExecuteLocally executes a command on this node, which must lead the control group. If the cluster is still
// bootstrapping, it retries for up to bootstrapTimeout.
func (c *Controller) ExecuteLocally(ctx context.Context, command Command) error {
	ctx, cancel := context.WithTimeout(ctx, bootstrapTimeout)
	defer cancel()
	for {
		err := c.execute(ctx, command)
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
func (c *Controller) execute(ctx context.Context, command Command) error {
	return c.decideAndCommit(ctx, func(m control.Map) ([]control.Event, error) {
		switch command.Action {
		case ActionJoin:
			events, err := m.Join(command.Member, c.o.Observation.Alive)
			return events, cmp.Or(err, checkReplacement(m, command.Member, c.o.Observation.LiveReports(m)))
		case ActionRemove:
			events, err := m.Remove(command.Name, command.Force, c.o.Observation.Alive)
			if len(events) > 0 && !command.Force {
				err = m.CheckKeysRemain(command.Name, c.o.Observation.keyReports(m).ByMember)
			}
			return events, err
		case ActionCreateToken:
			return m.CreateToken(command.Secret, c.o.Now(), command.Expires)
		case ActionRedeemToken:
			events, err := m.Redeem(command.Secret, c.o.Now(), command.Member, c.o.Observation.Alive)
			return events, cmp.Or(err, checkReplacement(m, command.Member, c.o.Observation.LiveReports(m)))
		case ActionSetShards:
			return m.SetShardCount(command.Count)
		case ActionRaiseReplicas:
			return m.RaiseReplicas(command.Count)
		case ActionCordon, ActionUncordon:
			return m.Cordon(command.Name, command.Action == ActionCordon)
		case ActionUpgrade:
			return m.Upgrade(command.Count)
		case ActionSkip:
			return m.Skip(command.Shard, command.Index, command.Force, c.o.Observation.poisonedReplicas(command.Shard))
		case ActionAnnounce:
			return m.Announce(command.Member)
		case ActionGrant:
			if command.Access == nil {
				break
			}
			return m.Grant(*command.Access, c.o.Now())
		case ActionRevoke:
			return m.Revoke(command.Name, command.By, c.o.Now())
		case ActionTrust:
			return m.Trust(command.PreviousAuthorities, command.Authorities)
		case ActionStoreItem:
			if command.Item == nil {
				break
			}
			return c.storeItem(m, command)
		case ActionReactivateKey:
			return m.ReactivateKey(command.Key, c.o.Observation.keyReports(m).ByMember)
		case ActionAbandonKey:
			return m.AbandonKey(command.Key, c.o.Observation.keyReports(m).ByMember)
		}
		return nil, fmt.Errorf("the leader of the control group is too old to support the command %q; upgrade all nodes, then try again", command.Action)
	})
}

// Submit sends a command to the leader of the control group, and retries for up to commandTimeout while there is
// none. A command may therefore be executed more than once. If an attempt had an unknown outcome, the returned
// error wraps that attempt's error, whatever the later ones report.
func (c *Controller) Submit(ctx context.Context, command Command) error {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	lastErr := c.o.ErrNotLeader
	var unknownOutcomeErr error
	for {
		if leader := c.o.Group.Leader(); leader != "" {
			err := c.o.Forward(ctx, leader, command)
			if err == nil {
				return nil
			}
			lastErr = err
			if unknownOutcomeErr != nil {
				lastErr = errutil.Mark(err, unknownOutcomeErr)
			}
			if !c.o.IsRetryable(err) {
				return lastErr
			}
			if unknownOutcomeErr == nil && !errors.Is(err, c.o.ErrNotLeader) {
				unknownOutcomeErr = err
			}
		}
		select {
		case <-time.After(commandRetryDelay):
		case <-ctx.Done():
			return errutil.Mark(fmt.Errorf("cannot change the cluster's membership or settings: the control group has no quorum; a majority of its members must be running (last error: %w)", lastErr), c.o.ErrNotLeader)
		}
	}
}
