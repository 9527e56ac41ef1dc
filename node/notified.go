package node

import (
	"quorumta/admin/alert"
	"quorumta/admin/api"
)

// Alerts returns the alerts of the whole cluster, one for each problem. complete is false while the node is starting.
func (r *webServices) Alerts() (all []api.Alert, complete bool) {
	complete = r.alerts.Ready()
	return alert.Merge(r.alerts.Alerts()), complete
}
