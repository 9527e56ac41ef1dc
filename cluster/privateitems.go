package cluster

import (
	"context"
	"slices"
	"time"

	"quorumta/cluster/control"
	"quorumta/internal/rpc"
)

const (
	// methodItemMetadata decrypts an item's hash and label for a full node that lacks the key.
	methodItemMetadata rpc.Method[control.Item, itemMetadata] = "cluster.item_metadata"
	// metadataRetryInterval separates the attempts to decrypt them, and metadataTimeout limits each RPC.
	metadataRetryInterval = 500 * time.Millisecond
	metadataTimeout       = 2 * time.Second
)

// itemMetadata is the plaintext of an item's Private field.
type itemMetadata struct {
	Hash  []byte `json:"hash"`
	Label string `json:"label"`
}

// serveItemMetadata implements methodItemMetadata.
func (n *Node) serveItemMetadata(_ context.Context, x control.Item) (itemMetadata, error) {
	x = x.DecryptMetadata(n.ring())
	if x.IsMetadataEncrypted() {
		return itemMetadata{}, ErrNoContent
	}
	return itemMetadata{Hash: x.Hash, Label: x.Label}, nil
}

// decryptItemMetadata returns the item with its hash and label, which this node or another one has decrypted. It returns the errors
// that Content documents.
func (n *Node) decryptItemMetadata(ctx context.Context, x control.Item) (control.Item, error) {
	var metadata itemMetadata
	err := n.fetchItem(x, func(from string) (err error) {
		ctx, cancel := context.WithTimeout(ctx, metadataTimeout)
		defer cancel()
		metadata, err = methodItemMetadata.Call(ctx, n.Call, from, x)
		return err
	})
	x.Hash = metadata.Hash
	x.Label = metadata.Label
	return x, err
}

// decryptItemsLoop completes the items that were unreadable when their map arrived, until ctx ends. A full node that
// lacks a key thus keeps following the cluster's configuration.
func (n *Node) decryptItemsLoop(ctx context.Context) {
	for !n.o.Witness {
		changed := n.MapChanged()
		var revealed []control.Item
		for _, x := range n.Map().Items {
			if !x.IsMetadataEncrypted() {
				continue
			}
			if x, err := n.decryptItemMetadata(ctx, x); err == nil {
				revealed = append(revealed, x)
			}
		}
		if len(revealed) > 0 {
			n.clusterMap.FillItemMetadata(revealed)
		}
		var retry <-chan time.Time
		if slices.ContainsFunc(n.Map().Items, control.Item.IsMetadataEncrypted) {
			retry = time.After(metadataRetryInterval)
		}
		select {
		case <-changed:
		case <-retry:
		case <-ctx.Done():
			return
		}
	}
}

// withMetadata returns a copy of items in which the unreadable ones have the hash and label of their counterparts
// in known. Neither field changes during the life of an item.
func withMetadata(items, known []control.Item) []control.Item {
	items = slices.Clone(items)
	for i, x := range items {
		if !x.IsMetadataEncrypted() {
			continue
		}
		j := slices.IndexFunc(known, func(y control.Item) bool { return y.Number == x.Number && y.Private != nil })
		if j >= 0 {
			items[i].Hash = known[j].Hash
			items[i].Label = known[j].Label
		}
	}
	return items
}
