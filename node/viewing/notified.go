package viewing

import (
	"quorumta/internal/admin/alert"
	"quorumta/internal/admin/api"
)

// Alerts returns the alerts of the whole cluster, one for each problem. complete is false while the node is starting.
func (r *Services) Alerts() (all []api.Alert, complete bool) {
	complete = r.alerts.Ready()
	return alert.Merge(r.alerts.All()), complete
}
