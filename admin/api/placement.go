package api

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
