package node

import (
	"context"
	"encoding/json"
	"log/slog"
	"time"

	"quorumta/admin"
	"quorumta/admin/api"
	"quorumta/cluster"
	"quorumta/delivery"
	"quorumta/delivery/explain"
	"quorumta/internal/rpc"
	"quorumta/mail"
)

// RPCs that ask a shard's leader why a message is waiting and how it is routed.
const (
	callExplain rpc.Method[mail.MessageID, []explain.Waiting] = "delivery.explain"
	callTrace   rpc.Method[mail.MessageID, []explain.Traced]  = "delivery.trace"
)

// explainer asks a shard's leader why a message is waiting.
type explainer struct {
	cluster  *cluster.Node
	delivery *delivery.Deliverer
	log      *slog.Logger
}

// newExplainer returns an explainer, and registers the RPCs through which other nodes ask this one.
func newExplainer(c *cluster.Node, d *delivery.Deliverer, log *slog.Logger) *explainer {
	n := &explainer{cluster: c, delivery: d, log: log}
	callExplain.Handle(n.cluster, func(_ context.Context, id mail.MessageID) ([]explain.Waiting, error) {
		all, _ := n.delivery.Explain(id)
		return all, nil
	})
	callTrace.Handle(n.cluster, func(ctx context.Context, id mail.MessageID) ([]explain.Traced, error) {
		all, _ := n.delivery.Trace(ctx, id)
		return all, nil
	})
	return n
}

// explain implements admin.Explainer.
func (n *explainer) explain(ctx context.Context, id mail.MessageID, routes bool) map[uint32]admin.Explanation {
	out := map[uint32]admin.Explanation{}
	explained := func(context.Context, mail.MessageID) ([]explain.Waiting, bool) { return n.delivery.Explain(id) }
	for _, w := range queryShardLeader(ctx, n, id, 2*time.Second, callExplain, explained) {
		out[w.Recipient] = admin.Explanation{WaitReason: toAPIWaits(w)}
	}
	if !routes {
		return out
	}
	for _, t := range queryShardLeader(ctx, n, id, 30*time.Second, callTrace, n.delivery.Trace) {
		x := out[t.Recipient]
		x.Route, _ = json.Marshal(t.Trace) // only strings and numbers; cannot fail
		out[t.Recipient] = x
	}
	return out
}

// queryShardLeader calls local, and falls back to method on the shard's leader if that is another node.
// It returns nil if no leader responds in time.
func queryShardLeader[T any](
	ctx context.Context, n *explainer, id mail.MessageID, timeout time.Duration,
	method rpc.Method[mail.MessageID, []T], local func(context.Context, mail.MessageID) ([]T, bool),
) []T {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	results, ok := local(ctx, id)
	if leader := n.cluster.Leader(id.Shard()); !ok && leader != "" && leader != n.cluster.Name() {
		var err error
		results, err = method.Call(ctx, n.cluster.Call, leader, id)
		if err != nil {
			n.log.DebugContext(ctx, "failed to ask the shard leader why a message is waiting", "id", id, "leader", leader, "error", err)
		}
	}
	return results
}

// toAPIWaits converts a wait reason to its API form.
func toAPIWaits(w explain.Waiting) *api.WaitReason {
	out := &api.WaitReason{Kind: w.For, Reason: w.Reason, Pause: w.IsPause, Rule: w.Rule, Step: w.Step}
	if !w.Until.IsZero() {
		out.Until = &api.Time{Time: w.Until}
	}
	if !w.Expires.IsZero() {
		out.Expires = &api.Time{Time: w.Expires}
	}
	if !w.Warns.IsZero() {
		out.WarnAt = &api.Time{Time: w.Warns}
	}
	return out
}
