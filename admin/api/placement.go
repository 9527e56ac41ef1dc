package api

import "context"

// The procedures that control where shards are led and replicated.
const (
	ProcClusterCordon   Procedure[CordonRequest, Result]   = "ClusterCordon"
	ProcClusterUncordon Procedure[CordonRequest, Result]   = "ClusterUncordon"
	ProcClusterReplicas Procedure[ReplicasRequest, Result] = "ClusterReplicas"
)

// CordonRequest names the node to cordon or uncordon.
type CordonRequest struct {
	Node string `json:"node"`
}

// ReplicasRequest raises the number of replicas of each shard.
type ReplicasRequest struct {
	Count int `json:"count"`
}

// Cordon keeps a node from leading and delivering.
func (c *Client) Cordon(ctx context.Context, node string) (Result, error) {
	return callChangeOne(ctx, c, ProcClusterCordon, &CordonRequest{Node: node})
}

// Uncordon lets a cordoned node lead and deliver again.
func (c *Client) Uncordon(ctx context.Context, node string) (Result, error) {
	return callChangeOne(ctx, c, ProcClusterUncordon, &CordonRequest{Node: node})
}

// RaiseReplicas raises the number of replicas of each shard.
func (c *Client) RaiseReplicas(ctx context.Context, count int) (Result, error) {
	return callChangeOne(ctx, c, ProcClusterReplicas, &ReplicasRequest{Count: count})
}
