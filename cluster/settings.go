package cluster

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/cluster/health"
)

// sharedSettings returns this node's values of the settings that must be the same on all members, by
// configuration key. A witness accepts no mail, so it omits cluster.acknowledge.
func (n *Node) sharedSettings() map[string]string {
	all := map[string]string{"cluster.heartbeat": "not set"}
	if n.o.HeartbeatTimeout == n.o.maxHeartbeatTimeout {
		all["cluster.heartbeat"] = n.o.HeartbeatTimeout.String()
	}
	if !n.o.Witness {
		all["cluster.acknowledge"] = "majority"
		if n.o.AcrossZones {
			all["cluster.acknowledge"] = "zones"
		}
	}
	return all
}

// Differences returns the settings that must be the same on all members but differ.
func (n *Node) Differences() []health.SettingDifference { return health.SettingDifferences(n.Nodes()) }

// publishDifferences exports Differences as a metric until stop is called.
func (n *Node) publishDifferences() (stop func() error, err error) {
	gauge, err := n.o.Meter.Int64ObservableGauge("quorumta_raft_settings_differ",
		metric.WithDescription("1 if a setting that must be the same on all nodes differs. The values label lists each node's value; by setting, values"))
	if err != nil {
		return nil, err
	}
	r, err := n.o.Meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		for _, d := range n.Differences() {
			o.ObserveInt64(gauge, 1, metric.WithAttributes(attribute.String("setting", d.Setting), attribute.String("values", d.String())))
		}
		return nil
	}, gauge)
	if err != nil {
		return nil, err
	}
	return r.Unregister, nil
}
