package controller

import (
	"context"
	"fmt"

	"quorumta/cluster/control"
	"quorumta/cluster/health"
)

// keyReports collects what the live members report about encryption keys.
func (s Observation) keyReports(m control.Map) control.KeyReports {
	return health.SummarizeKeyReports(m, s.LiveReports(m))
}

// updateKeys activates a key that all full nodes have, records which keys are still in use, and encrypts all items
// with the active key (PROTOCOL 67). A witness does none of this.
func (c *Controller) updateKeys(ctx context.Context) error {
	if c.o.Content == nil || c.o.Observation.Map().Witness(c.o.Observation.Self) {
		return nil
	}
	err := c.decideAndCommit(ctx, func(m control.Map) ([]control.Event, error) { return m.NextKeys(c.o.Observation.keyReports(m)), nil })
	for more := true; more && err == nil; {
		err = c.decideAndCommit(ctx, func(m control.Map) ([]control.Event, error) {
			events := c.reencryptOne(m)
			more = len(events) > 0
			return events, nil
		})
	}
	return err
}

// reencryptOne returns the event that encrypts one more item with the active key. It leaves out the items for
// which this node lacks a key, because it then hands over leadership.
func (c *Controller) reencryptOne(m control.Map) []control.Event {
	key, err := c.o.Ring().Key(m.ActiveKey)
	if err != nil {
		return nil
	}
	for _, x := range m.Items {
		if !m.NeedsEncryption(x) {
			continue
		}
		x = x.DecryptMetadata(c.o.Ring())
		if content, err := c.o.Content(x); err == nil && !x.IsMetadataEncrypted() {
			x, content = x.EncryptWithMetadata(key, content)
			return []control.Event{{Kind: control.Reencrypted, Item: &x, Content: content}}
		}
	}
	return nil
}

// storeItem returns the events for an ActionStoreItem command. The leader encrypts the content, so that no item is stored
// unencrypted once a key is active, however old the map of the command's sender is.
func (c *Controller) storeItem(m control.Map, command Command) ([]control.Event, error) {
	ring := c.o.Ring()
	x := command.Item.DecryptMetadata(ring)
	content := command.Content
	if x.Key != 0 && x.Key == m.ActiveKey && !x.IsMetadataEncrypted() { // from a backup, which may predate Item.Private
		if plain, err := x.Decrypt(ring, content); err == nil {
			x.Key = 0
			content = plain
		}
	}
	if x.Key == 0 && len(content) > 0 {
		switch {
		case m.AwaitsKey && ring != nil:
			return nil, fmt.Errorf("no encryption key is active yet: %w", control.ErrBootstrapping)
		case m.Encrypted():
			key, err := ring.Key(m.ActiveKey)
			if err != nil {
				return nil, err
			}
			x, content = x.EncryptWithMetadata(key, content)
		}
	}
	return m.DecryptItemMetadata(ring).StoreItem(x, content, command.Index, command.Count, c.o.Now())
}
