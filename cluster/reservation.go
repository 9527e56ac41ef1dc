package cluster

import (
	"context"
	"crypto/rand"
	"time"

	"quorumta/cluster/control"
	"quorumta/cluster/controller"
)

// bootTimeout limits FetchBoot.
const bootTimeout = 2 * time.Second

// StoreReservation replaces the reservation whose item has currentNumber, or fails with control.ErrVersionConflict.
// Storing the zero value ends a reservation.
func (n *Node) StoreReservation(ctx context.Context, r control.Reservation, currentNumber uint64) error {
	// The leader takes an update with the same content and author for a retry. The content is always empty, so the
	// author must be unique.
	author := n.o.Name + "/" + rand.Text()
	return n.StoreItem(ctx, control.Item{Name: control.ReservationItem, Label: r.Label(), By: author}, nil, currentNumber, 1)
}

// FetchBoot asks a member for the ID of its process. The ID in Nodes may be that of a process that has just exited.
func (n *Node) FetchBoot(ctx context.Context, name string) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, bootTimeout)
	defer cancel()
	r, err := methodPing.Call(ctx, n.Call, name, pingRequest{})
	return r.Boot, err
}

// reservesOnly reports whether all that the command does is to reserve the named member.
func reservesOnly(command controller.Command, member string) bool {
	if command.Action != controller.ActionStoreItem || command.Item == nil {
		return false
	}
	x := command.Item
	hasOnlyLabel := len(command.Content) == 0 && x.Key == 0 && x.Private == nil
	return hasOnlyLabel && command.Count == 1 && x.Reservation().Node == member
}
