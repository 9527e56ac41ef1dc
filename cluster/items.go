package cluster

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strconv"

	"quorumta/cluster/control"
	"quorumta/cluster/controller"
)

const methodContent = "cluster.content"

// Item is something that the cluster keeps for its members.
type Item = control.Item

// ErrOvertaken: somebody else has kept an item of the name meanwhile.
var ErrOvertaken = control.ErrOvertaken

// ErrNoContent: no member that answers has what the item holds. Try again.
var ErrNoContent = errors.New("no reachable member has the content")

// Keep has an item kept in the place of the one before, the newest of its name; 0 for the
// first. Of each name the newest ones are kept, so many in all. The map names them, and every
// member learns of that by MapChanged. It fails with ErrOvertaken.
func (n *Node) Keep(ctx context.Context, x Item, content []byte, before uint64, most int) error {
	return n.controller.Order(ctx, controller.Order{Act: controller.Keep, Item: &x, Content: content, Index: before, Count: most})
}

// Content is what an item holds, from this node or another one.
func (n *Node) Content(ctx context.Context, x Item) ([]byte, error) {
	number := strconv.FormatUint(x.Number, 10)
	whole := func(content []byte) bool {
		hash := sha256.Sum256(content)
		return bytes.Equal(hash[:], x.Hash)
	}
	content, err := n.contentHere(number)
	for _, other := range n.Nodes() {
		if err == nil && whole(content) {
			return content, nil
		}
		if other.Alive && other.Name != n.o.Name {
			content, err = n.Call(ctx, other.Name, methodContent, []byte(number))
		}
	}
	if err == nil && whole(content) {
		return content, nil
	}
	return nil, fmt.Errorf("%s %d: %w", x.Name, x.Number, errors.Join(ErrNoContent, err))
}

// contentHere is what this node's replica of the control group has.
func (n *Node) contentHere(number string) ([]byte, error) {
	id, err := strconv.ParseUint(number, 10, 64)
	if err != nil {
		return nil, fmt.Errorf("parse the object number: %w", err)
	}
	view, done, err := n.View(0)
	if err != nil {
		return nil, err
	}
	defer done()
	content, ok := controller.Content(view, id)
	if !ok {
		return nil, ErrNoContent
	}
	return append([]byte(nil), content...), nil
}
