package control

import (
	"encoding/json"
	"time"
)

// ReservationItem names the item whose label holds the Reservation. It has no content, so it is never encrypted, and
// its label is empty while no member is reserved.
const ReservationItem = "reservation"

// Reservation gives one member the exclusive right to be stopped (PROTOCOL 74). The zero value reserves no member.
type Reservation struct {
	Node string `json:"node"`
	// Boot identifies the process that is to be stopped.
	Boot uint64 `json:"boot"`
	// By names the operator.
	By string `json:"by,omitempty"`
	// Until is the expiry by the clock of the node that made the reservation. It is only displayed.
	Until time.Time `json:"until"`
}

// Reservation returns the stored reservation and the number of its item, which every update changes.
func (m Map) Reservation() (r Reservation, number uint64) {
	x := m.NewestItem(ReservationItem)
	return x.Reservation(), x.Number
}

// Reservation returns the reservation that the item holds, or the zero value.
func (x Item) Reservation() Reservation {
	var r Reservation
	if x.Name != ReservationItem || json.Unmarshal([]byte(x.Label), &r) != nil {
		return Reservation{}
	}
	return r
}

// Label returns the reservation as the label of its item.
func (r Reservation) Label() string {
	if r.Node == "" {
		return ""
	}
	label, _ := json.Marshal(r) // strings, numbers and times always encode
	return string(label)
}
