package node

import (
	"context"

	"go.opentelemetry.io/otel/metric"

	"quorumta/admin/api"
	"quorumta/admin/mailimport"
	"quorumta/cluster/control"
)

// sweepSetAside deletes the replicas that were set aside once the cluster has all of their mail, and exports the
// number of the others, until ctx ends.
func (n *node) sweepSetAside(ctx context.Context) error {
	sweeper := mailimport.NewSweeper(n.startConfig.DataDir, n.admin.ClientFor("quorumta", api.Permissions{Role: string(control.RoleViewer)}), n.log)
	_, err := n.telemetry.Meter("raft").Int64ObservableGauge("quorumta_raft_replicas_set_aside",
		metric.WithDescription("Replicas that were set aside before a rebuild and may hold mail that the cluster lacks"),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			o.Observe(sweeper.KeptCount())
			return nil
		}))
	if err != nil {
		return err
	}
	return sweeper.Run(ctx)
}
