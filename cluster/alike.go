package cluster

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/cluster/survey"
)

// alike are the settings that all members have to have alike, by their keys in the
// configuration. A witness takes no mail, so that it has no part in when that counts.
func (n *Node) alike() map[string]string {
	all := map[string]string{"cluster.heartbeat": "not set"}
	if n.o.Heartbeat == n.o.mostHeartbeat {
		all["cluster.heartbeat"] = n.o.Heartbeat.String()
	}
	if !n.o.Witness {
		all["cluster.acknowledge"] = "majority"
		if n.o.AcrossZones {
			all["cluster.acknowledge"] = "zones"
		}
	}
	return all
}

// Differences are settings that are not alike on all members, as they have to be.
func (n *Node) Differences() []survey.Difference { return survey.Differences(n.Nodes()) }

// publishDifferences tells the metrics of them, until stop is called.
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
