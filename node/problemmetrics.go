package node

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/admin/alert"
	"quorumta/admin/api"
	"quorumta/cluster"
	"quorumta/cluster/health"
)

// registerProblemMetrics exports the list of problems, and the evidence that a replica has been rebuilt.
func registerProblemMetrics(m metric.Meter, c *cluster.Node, w *alert.Watcher) error {
	gauge := &problemGauge{node: c.Name(), watcher: w}
	_, err1 := m.Float64ObservableGauge("quorumta_problem", metric.WithUnit("s"), metric.WithFloat64Callback(gauge.observe),
		metric.WithDescription("How long a problem of this node or the cluster has lasted. The severity is critical, warning or notice; by alert, severity, subject, site, reply"))
	_, err2 := m.Int64ObservableGauge("quorumta_raft_voting",
		metric.WithDescription("1 while this node has a running replica that counts toward the quorum; by shard"),
		metric.WithInt64Callback(func(_ context.Context, to metric.Int64Observer) error {
			votes := func(r health.ReplicaStatus) bool { return r.Node == c.Name() && r.Voter && r.Applied > 0 }
			for _, s := range append(c.Status(), c.ControlStatus()) {
				var value int64
				if s.Stopped == "" && slices.ContainsFunc(s.Replicas, votes) {
					value = 1
				}
				to.Observe(value, metric.WithAttributes(attribute.Int("shard", int(s.ID))))
			}
			return nil
		}))
	return errors.Join(err1, err2)
}

// problemGauge reports the problems of a node and of the cluster.
type problemGauge struct {
	node    string
	watcher *alert.Watcher

	mu sync.Mutex // guards firstReplies
	// firstReplies keeps each problem one time series while its replies change.
	firstReplies map[string]string
}

// observe implements metric.Float64Callback. It reports the age in seconds of each problem of this node or of the
// cluster, labeled with the first reply seen for it. It omits most of the cluster's notices, since there can be one per
// domain.
func (g *problemGauge) observe(_ context.Context, observer metric.Float64Observer) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	replies := map[string]string{}
	for _, a := range g.watcher.Problems() {
		exported := !a.Notice || alert.IsNoticeRule(a.Name)
		if a.Node != g.node && (a.Node != "" || !exported) {
			continue
		}
		key := a.Name + "/" + a.Key()
		replies[key] = cmp.Or(g.firstReplies[key], a.Reply)
		site := ""
		if a.ID == api.SiteProblemID(a.Subject) {
			site = a.Subject
		}
		observer.Observe(max(1, time.Since(a.Since.Time).Seconds()), metric.WithAttributes(
			attribute.String("alert", a.Name), attribute.String("severity", alert.Severity(a)),
			attribute.String("subject", a.Subject), attribute.String("site", site), attribute.String("reply", replies[key])))
	}
	g.firstReplies = replies
	return nil
}
