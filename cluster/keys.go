package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"quorumta/cluster/control"
	"quorumta/cluster/controller"
	"quorumta/cluster/health"
	"quorumta/internal/encryption"
	"quorumta/internal/errutil"
)

// KeySource supplies a full node's encryption keys. Its methods must not block, and are called concurrently.
type KeySource interface {
	// Ring returns the keys that are loaded.
	Ring() *encryption.Ring
	// Configured reports whether the node is meant to have keys, and Err why they could not be loaded.
	Configured() bool
	Err() error
	// MemoryOnly returns the loaded keys that a restart would lose, because their file or command lacks them.
	MemoryOnly() []encryption.KeyID
}

// errAwaitingKey keeps a new cluster from storing its first mail unencrypted.
var errAwaitingKey = errutil.Mark(errors.New("waiting until every full node has the same encryption key; quorumta cluster status shows the keys"),
	encryption.ErrNoKey)

// activeKeys implements encryption.Keys with a node's ring and its cluster map.
type activeKeys struct{ node *Node }

// Ring implements encryption.Keys.
func (k activeKeys) Ring() *encryption.Ring { return k.node.ring() }

// Active implements encryption.Keys.
func (k activeKeys) Active() (*encryption.Key, error) {
	n := k.node
	c := n.clusterMap.Current()
	if err := n.checkKeys(c); err != nil {
		return nil, err
	}
	switch {
	case n.o.Witness:
		return nil, nil
	case c.Encrypted():
		return n.ring().Key(c.ActiveKey)
	case n.awaitsKey(c):
		return nil, errAwaitingKey
	}
	return nil, nil
}

// Keys returns this node's keys, of which the cluster map chooses the active one (PROTOCOL 67). Active fails while
// the node lacks any needed key. A witness has no keys, and writes no data of its own.
func (n *Node) Keys() encryption.Keys { return activeKeys{n} }

// ring returns the keys that this node has loaded.
func (n *Node) ring() *encryption.Ring {
	if n.o.Keys == nil || n.o.Witness {
		return nil
	}
	return n.o.Keys.Ring()
}

// memoryOnlyKeys returns the loaded keys that this node would lose in a restart.
func (n *Node) memoryOnlyKeys() []encryption.KeyID {
	if n.o.Keys == nil {
		return nil
	}
	return n.o.Keys.MemoryOnly()
}

// wantsKeys reports whether this node is configured for encryption.
func (n *Node) wantsKeys() bool { return n.o.Keys != nil && !n.o.Witness && n.o.Keys.Configured() }

// awaitsKey reports whether this node belongs to a new cluster that is meant to encrypt from the start.
func (n *Node) awaitsKey(c *mapSnapshot) bool {
	return (c.AwaitsKey || (c.Version == 0 && c.FormatVersion > 0)) && n.wantsKeys()
}

// MissingKey returns an error that wraps encryption.ErrNoKey if this is a full node that lacks a needed key.
func (n *Node) MissingKey() error { return n.checkKeys(n.clusterMap.Current()) }

// checkKeys implements MissingKey for the given map.
func (n *Node) checkKeys(c *mapSnapshot) error {
	if n.o.Witness {
		return nil
	}
	ring := n.ring()
	if ring == nil && ((c.Encrypted() && n.wantsKeys()) || n.awaitsKey(c)) {
		return errutil.Mark(fmt.Errorf("no encryption key is loaded: %w", n.o.Keys.Err()), encryption.ErrNoKey)
	}
	for _, id := range c.neededKeys {
		if _, err := ring.Key(id); err != nil {
			return err
		}
	}
	return nil
}

// lacksKeysToLead reports whether this node must leave leadership to one with keys. A witness does so as soon as
// any member has a key, since only a full node may activate it.
func (n *Node) lacksKeysToLead() bool {
	if !n.o.Witness {
		return n.MissingKey() != nil
	}
	return n.Restricted() || slices.ContainsFunc(n.peers.Names(), func(name string) bool {
		o, alive := n.peers.Get(name)
		return alive && len(o.Report.Keys) > 0
	})
}

// bootstrapMap returns the map that this node commits if the control group has none yet.
func (n *Node) bootstrapMap() control.Map {
	m := n.Map()
	m.AwaitsKey = n.wantsKeys() && !m.Encrypted() && m.FormatVersion > 0
	return m
}

// Encryption returns the status of the cluster's encryption keys, as far as the live members report it.
func (n *Node) Encryption() health.EncryptionStatus {
	m := n.Map()
	return health.NewEncryptionStatus(m, n.observe().LiveReports(m))
}

// AbandonKey declares a key lost, so that the nodes accept mail without it. The items that it encrypts are
// dropped, and the messages stay queued. It fails if any full node has the key or is down.
func (n *Node) AbandonKey(ctx context.Context, id encryption.KeyID) error {
	return n.controller.Submit(ctx, controller.Command{Action: controller.ActionAbandonKey, Key: id})
}

// ReactivateKey makes a former key the active one. It fails unless that is the last key on every full node.
func (n *Node) ReactivateKey(ctx context.Context, id encryption.KeyID) error {
	return n.controller.Submit(ctx, controller.Command{Action: controller.ActionReactivateKey, Key: id})
}
