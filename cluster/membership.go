package cluster

import (
	"context"
	"crypto/rand"
	"time"

	"quorumta/cluster/control"
	"quorumta/cluster/controller"
)

// The methods in this file change the cluster map. Each can be called on any member and is decided by the
// leader of the control group. A nil result means that the change is committed. ErrNotLeader means that the
// control group has no quorum, which does not affect mail flow.

// Join adds a member, or replaces a member's incarnation if the old one is not alive. It is idempotent. The
// node can be started afterward.
func (n *Node) Join(ctx context.Context, m control.Member) error {
	if err := n.checkPeerVersion(m.Name, m.MaxFormatVersion); err != nil {
		return err
	}
	return n.controller.Submit(ctx, controller.Command{Action: controller.ActionJoin, Member: m})
}

// Remove starts removing a member: its replicas move to other nodes, it is dropped from the cluster map, and
// its Run returns ErrRemoved. Unless force is set, a majority of the remaining members must be alive.
func (n *Node) Remove(ctx context.Context, name string, force bool) error {
	return n.controller.Submit(ctx, controller.Command{Action: controller.ActionRemove, Name: name, Force: force})
}

// NewToken creates a join token that admits one node and expires after lifetime.
func (n *Node) NewToken(ctx context.Context, lifetime time.Duration) (secret []byte, err error) {
	secret = make([]byte, 16)
	_, _ = rand.Read(secret)
	return secret, n.controller.Submit(ctx, controller.Command{Action: controller.ActionCreateToken, Secret: secret, Expires: n.Now().Add(lifetime).UTC()})
}

// RedeemToken atomically consumes a join token and adds a member as Join does. It returns ErrToken if the
// token is not valid.
func (n *Node) RedeemToken(ctx context.Context, secret []byte, m control.Member) error {
	if err := n.checkPeerVersion(m.Name, m.MaxFormatVersion); err != nil {
		return err
	}
	return n.controller.Submit(ctx, controller.Command{Action: controller.ActionRedeemToken, Secret: secret, Member: m})
}

// Grant gives an administrator access to the admin port. It waits for the members as ConfirmMap does.
func (n *Node) Grant(ctx context.Context, a control.Access) error {
	return n.submitAndConfirm(ctx, controller.Command{Action: controller.ActionGrant, Access: &a})
}

// Revoke revokes all access granted to an administrator so far. It waits for the members as ConfirmMap does.
func (n *Node) Revoke(ctx context.Context, name, by string) error {
	return n.submitAndConfirm(ctx, controller.Command{Action: controller.ActionRevoke, Name: name, By: by})
}

// submitAndConfirm commits a command, and waits for the members as ConfirmMap does.
func (n *Node) submitAndConfirm(ctx context.Context, c controller.Command) error {
	if err := n.controller.Submit(ctx, c); err != nil {
		return err
	}
	n.ConfirmMap(ctx)
	return nil
}

// Trust replaces the set of CAs (DER certificates) that the members trust. It fails if the current set differs
// from before.
func (n *Node) Trust(ctx context.Context, before, authorities [][]byte) error {
	return n.controller.Submit(ctx, controller.Command{Action: controller.ActionTrust, PreviousAuthorities: before, Authorities: authorities})
}

// SetShards sets how many shards accept new mail; 0 means one per member.
func (n *Node) SetShards(ctx context.Context, count int) error {
	return n.controller.Submit(ctx, controller.Command{Action: controller.ActionSetShards, Count: count})
}

// RaiseReplicas raises the number of replicas per shard. They are added in the background, as far as there are
// members to hold them.
func (n *Node) RaiseReplicas(ctx context.Context, count int) error {
	return n.controller.Submit(ctx, controller.Command{Action: controller.ActionRaiseReplicas, Count: count})
}

// FinishUpgrade raises the cluster's format version to the newest one that all members support. A downgrade is
// impossible afterward.
func (n *Node) FinishUpgrade(ctx context.Context) error {
	return n.controller.Submit(ctx, controller.Command{Action: controller.ActionUpgrade})
}

// Skip makes all replicas of the shard skip an entry, so that replicas stopped at it can continue (PROTOCOL
// 22). Unless force is set, a replica must have reported that it stopped at that entry.
func (n *Node) Skip(ctx context.Context, shard ShardID, index uint64, force bool) error {
	return n.controller.Submit(ctx, controller.Command{Action: controller.ActionSkip, Shard: shard, Index: index, Force: force})
}
