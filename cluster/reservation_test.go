package cluster_test

import (
	"errors"
	"testing"

	"quorumta/cluster"
	"quorumta/cluster/control"
)

// PROTOCOL 68, 74.
func TestRestrictedWitnessReservesOnlyItself(t *testing.T) {
	withRestrictedWitness(t, func(w *world, _ *syncedText) {
		ctx := w.t.Context()
		witness := w.node("w")
		own := control.Reservation{Node: "w"}
		for name, err := range map[string]error{
			"reserving another node": witness.StoreReservation(ctx, control.Reservation{Node: "n1"}, 0),
			"ending a reservation":   witness.StoreReservation(ctx, control.Reservation{}, 0),
			"storing content":        witness.StoreItem(ctx, control.Item{Name: control.ReservationItem, Label: own.Label()}, []byte("x"), 0, 1),
			"storing another item":   witness.StoreItem(ctx, control.Item{Name: "token", Label: own.Label()}, nil, 0, 1),
		} {
			if !errors.Is(err, cluster.ErrRestricted) {
				w.t.Errorf("%s = %v, want ErrRestricted", name, err)
			}
		}
		if err := witness.StoreReservation(ctx, own, 0); err != nil {
			w.t.Errorf("reserving itself = %v", err)
		}
		// An update from the same node with an outdated number is not a retry.
		if err := witness.StoreReservation(ctx, own, 0); !errors.Is(err, control.ErrVersionConflict) {
			w.t.Errorf("a second update = %v, want ErrVersionConflict", err)
		}
	})
}
