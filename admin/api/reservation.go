package api

import (
	"cmp"
	"fmt"
	"time"
)

// ProcClusterReserve reserves a node for a restart, so that the cluster lets no other node stop. It also renews a
// reservation. It fails with ErrRefused if the node cannot be stopped now. If the node can be stopped but the reservation
// cannot be stored, the result has a warning and no change. Call it only if Status.CanReserve is set.
const ProcClusterReserve Procedure[ReserveRequest, Result] = "ClusterReserve"

// ReservationLifetime is how long a reservation lasts unless its node restarts and catches up. A node that is still down
// afterward is protected by StopImpact.
const ReservationLifetime = 15 * time.Minute

// ReserveRequest names the node to reserve.
type ReserveRequest struct {
	Node string `json:"node"`
}

// Reservation names the only node that may be stopped.
type Reservation struct {
	Node  string `json:"node"`
	By    string `json:"by,omitempty"`
	Until Time   `json:"until"`
}

// Describe names the node, the operator and the expiry.
func (r *Reservation) Describe() string {
	return fmt.Sprintf("%s is reserved for a restart by %s, until %s at the latest",
		r.Node, cmp.Or(r.By, "an unknown user"), r.Until.UTC().Format(time.RFC3339))
}
