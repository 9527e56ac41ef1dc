package cluster

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"quorumta/cluster/control"
	"quorumta/cluster/controller"
)

const methodContent = "cluster.content"

// Item describes a versioned cluster object, such as a configuration or a certificate.
type Item = control.Item

// ErrOvertaken means that another version of the item was stored concurrently.
var ErrOvertaken = control.ErrOvertaken

// ErrNoContent means that no reachable member has the item's content. The caller can retry.
var ErrNoContent = errors.New("no reachable member has a copy of the requested configuration, certificate or token")

// Keep stores a new version of an item. before is the number of the current version, or 0 if there is none; if
// it is out of date, Keep fails with ErrOvertaken. Only the newest versions of each name are retained, up to
// keep. The cluster map lists them, so every member learns of the change through MapChanged.
func (n *Node) Keep(ctx context.Context, x Item, content []byte, before uint64, keep int) error {
	return n.controller.Order(ctx, controller.Order{Act: controller.Keep, Item: &x, Content: content, Index: before, Count: keep})
}

// Content returns an item's content from this node or another one, after verifying its hash. Every error wraps
// ErrNoContent. It also wraps ErrOvertaken if a newer version has replaced the item, which can happen at any time
// after the caller has read the map. MapChanged then announces the newer version.
func (n *Node) Content(ctx context.Context, x Item) ([]byte, error) {
	number := strconv.FormatUint(x.Number, 10)
	whole := func(content []byte) bool {
		hash := sha256.Sum256(content)
		return bytes.Equal(hash[:], x.Hash)
	}
	content, err := n.localContent(number)
	for _, other := range n.Nodes() {
		if err == nil && whole(content) || errors.Is(err, ErrOvertaken) {
			break
		}
		if other.Alive && other.Name != n.o.Name {
			content, err = n.Call(ctx, other.Name, methodContent, []byte(number))
		}
	}
	switch {
	case err == nil && whole(content):
		return content, nil
	case errors.Is(err, ErrOvertaken):
		err = fmt.Errorf("%w%.0w", ErrOvertaken, ErrNoContent)
	case !errors.Is(err, ErrNoContent):
		err = errors.Join(ErrNoContent, err)
	}
	return nil, fmt.Errorf("cannot fetch %s version %d: %w", x.Name, x.Number, err)
}

// localContent returns the content of the item with the given number from this node's replica of the control
// group.
func (n *Node) localContent(number string) ([]byte, error) {
	id, err := strconv.ParseUint(number, 10, 64)
	if err != nil {
		return nil, fmt.Errorf("another node requested a configuration, certificate or token with an invalid version number: %w", err)
	}
	view, done, err := n.View(0)
	if err != nil {
		return nil, err
	}
	defer done()
	if content, ok := controller.Content(view, id); ok {
		return append([]byte(nil), content...), nil
	}
	// Use the replica's map, because the node's copy may still list the item.
	if m := controller.Read(view); m.Version > id && !slices.ContainsFunc(m.Items, func(x Item) bool { return x.Number == id }) {
		return nil, ErrOvertaken
	}
	return nil, ErrNoContent
}
