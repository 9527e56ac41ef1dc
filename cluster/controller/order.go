package controller

import (
	"context"
	"errors"
	"fmt"
	"time"

	"quorumta/cluster/control"
)

// The acts of an Order. A name may change only with the version of the cluster.
const (
	Join     = "join"
	Remove   = "remove"
	Token    = "token"
	Redeem   = "redeem"
	Shards   = "shards"
	Upgrade  = "upgrade"
	Skip     = "skip"
	Announce = "announce"
	Grant    = "grant"
	Revoke   = "revoke"
	Trust    = "trust"
	Keep     = "keep"
)

// Order is what the leader of the control group is asked to decide.
type Order struct {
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
	// Content is the item's. Index is the number of the one before it, and Count how many
	// of its name are kept.
	Content []byte `json:"content,omitempty"`
}

// Here carries an order out on the leader of the control group. One that comes while the
// cluster is being founded waits for that.
func (c *Controller) Here(ctx context.Context, o Order) error {
	ctx, cancel := context.WithTimeout(ctx, foundingTimeout)
	defer cancel()
	for {
		err := c.carryOut(ctx, o)
		if !errors.Is(err, control.ErrFounding) {
			return err
		}
		select {
		case <-time.After(orderPause):
		case <-ctx.Done():
			return err
		}
	}
}

func (c *Controller) carryOut(ctx context.Context, o Order) error {
	return c.decide(ctx, func(m control.Map) ([]control.Event, error) {
		switch o.Act {
		case Join:
			return m.Join(o.Member, c.o.Sight.Alive)
		case Remove:
			return m.Remove(o.Name, o.Force, c.o.Sight.Alive)
		case Token:
			return m.MakeToken(o.Secret, time.Now(), o.Expires)
		case Redeem:
			return m.Redeem(o.Secret, time.Now(), o.Member, c.o.Sight.Alive)
		case Shards:
			return m.Count(o.Count)
		case Upgrade:
			return m.Upgrade()
		case Skip:
			return m.Skip(o.Shard, o.Index, o.Force, c.o.Sight.poisoned(o.Shard))
		case Announce:
			return m.Announce(o.Member)
		case Grant:
			if o.Access == nil {
				break
			}
			return m.Grant(*o.Access, time.Now())
		case Revoke:
			return m.Revoke(o.Name, o.By, time.Now())
		case Trust:
			return m.Trust(o.Before, o.Authorities)
		case Keep:
			if o.Item == nil {
				break
			}
			return m.Keep(*o.Item, o.Content, o.Index, o.Count, time.Now())
		}
		return nil, fmt.Errorf("the leader of the control group does not support the command %q: upgrade that node first", o.Act)
	})
}

// Order has the leader of the control group carry an order out. While there is
// no leader it waits, up to orderTimeout; orders may be repeated.
func (c *Controller) Order(ctx context.Context, o Order) error {
	ctx, cancel := context.WithTimeout(ctx, orderTimeout)
	defer cancel()
	last := c.o.NotLeader
	for {
		if leader := c.o.Group.Leader(); leader != "" {
			if last = c.o.Ask(ctx, leader, o); last == nil || !c.o.Again(last) {
				return last
			}
		}
		select {
		case <-time.After(orderPause):
		case <-ctx.Done():
			return fmt.Errorf("%w: the control group has no quorum; a majority of its members must be running (%w)", c.o.NotLeader, last)
		}
	}
}
