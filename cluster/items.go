package cluster

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"quorumta/cluster/control"
	"quorumta/cluster/controller"
	"quorumta/internal/encryption"
	"quorumta/internal/errutil"
	"quorumta/internal/rpc"
)

// RPC methods that return an item's content, decrypted and as it is stored.
const (
	methodContent       rpc.Method[uint64, rpc.Raw]    = "cluster.content"
	methodStoredContent rpc.Method[uint64, storedItem] = "cluster.stored_content"
)

// ErrNoContent means that no reachable member has the item's content. The caller can retry.
var ErrNoContent = errors.New("no reachable member has a copy of the requested configuration, certificate or token")

// StoreItem stores a new version of an item. currentNumber is the number of the current version, or 0 if there is none; if
// it is out of date, StoreItem fails with ErrVersionConflict. Only the newest versions of each name are retained, up to
// retainCount. The cluster map lists them, so every member learns of the change through MapChanged. With encryption on,
// the content is stored encrypted. If item.Key is set, content is already encrypted with that key, and item has its Hash.
func (n *Node) StoreItem(ctx context.Context, item control.Item, content []byte, currentNumber uint64, retainCount int) error {
	return n.controller.Submit(ctx, controller.Command{
		Action: controller.ActionStoreItem, Item: &item, Content: content, Index: currentNumber, Count: retainCount,
	})
}

// Content returns an item's decrypted content from this node or another one, after verifying its hash. Every error
// wraps ErrNoContent. It also wraps ErrVersionConflict if a newer version has replaced the item, which can happen
// at any time after the caller has read the map. MapChanged then announces the newer version.
func (n *Node) Content(ctx context.Context, item control.Item) (content []byte, err error) {
	if item.IsMetadataEncrypted() { // MapChanged announces the item again once it is readable
		return nil, errutil.Mark(fmt.Errorf("cannot fetch %s version %d: %w", item.Name, item.Number, &encryption.MissingKeyError{ID: item.Key}), ErrNoContent)
	}
	err = n.fetchItem(item, func(from string) (err error) {
		content, err = methodContent.Call(ctx, n.Call, from, item.Number)
		if hash := sha256.Sum256(content); err == nil && !bytes.Equal(hash[:], item.Hash) {
			return ErrNoContent
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return content, nil
}

// StoredContent is like Content, for a backup. With encryption on, the result is encrypted. This node needs a key
// only for an item that the cluster has not encrypted yet.
func (n *Node) StoredContent(ctx context.Context, item control.Item) ([]byte, error) {
	if item.Key != 0 {
		var s storedItem
		err := n.fetchItem(item, func(from string) (err error) {
			s, err = methodStoredContent.Call(ctx, n.Call, from, item.Number)
			if err != nil || s.Item.Key != 0 {
				return err
			}
			return ErrNoContent // that replica is behind
		})
		return s.Content, err
	}
	content, err := n.Content(ctx, item)
	active := n.Map().ActiveKey
	if err != nil || active == 0 || item.Empty() {
		return content, err
	}
	key, err := n.ring().Key(active)
	if err != nil {
		return nil, err
	}
	_, content = item.Encrypt(key, content)
	return content, nil
}

// fetchItem calls fetch for this node and then for each other live member, until it succeeds. It returns the errors
// that Content documents.
func (n *Node) fetchItem(item control.Item, fetch func(from string) error) error {
	localErr := fetch(n.o.Name)
	err := localErr
	for _, other := range n.Nodes() {
		if err == nil || errors.Is(err, control.ErrVersionConflict) {
			break
		}
		if other.Alive && other.Name != n.o.Name {
			err = fetch(other.Name)
		}
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, control.ErrVersionConflict):
		err = errutil.Mark(control.ErrVersionConflict, ErrNoContent)
	case errors.Is(localErr, encryption.ErrNoKey):
		err = errutil.Mark(localErr, ErrNoContent)
	case !errors.Is(err, ErrNoContent):
		err = errors.Join(ErrNoContent, err)
	}
	return fmt.Errorf("cannot fetch %s version %d: %w", item.Name, item.Number, err)
}

// serveContent implements methodContent.
func (n *Node) serveContent(_ context.Context, number uint64) (rpc.Raw, error) {
	return n.localContent(number)
}

// localContent returns the decrypted content of the item with the given number from this node's replica of the
// control group.
func (n *Node) localContent(number uint64) ([]byte, error) {
	s, err := n.readItem(number)
	if err != nil {
		return nil, err
	}
	return s.Item.Decrypt(n.ring(), s.Content)
}

// storedItem is an item and its content as a replica of the control group stores them.
type storedItem struct {
	Item    control.Item `json:"item"`
	Content []byte       `json:"content"`
}

// readItem reads the item with the given number from this node's replica of the control group.
func (n *Node) readItem(number uint64) (storedItem, error) {
	view, done, err := n.View(0)
	if err != nil {
		return storedItem{}, err
	}
	defer done()
	m := controller.ReadMap(view) // the node's copy of the map may be older or newer
	i := slices.IndexFunc(m.Items, func(x control.Item) bool { return x.Number == number })
	switch content, ok := controller.ItemContent(view, number); {
	case ok && i >= 0:
		return storedItem{m.Items[i], slices.Clone(content)}, nil
	case i < 0 && m.Version > number:
		return storedItem{}, control.ErrVersionConflict
	}
	return storedItem{}, ErrNoContent
}
