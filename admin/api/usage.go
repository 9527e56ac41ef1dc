package api

import "context"

// Usage is the response to "cluster usage": how much of its budget each class of shared state uses.
type Usage struct {
	// Enforced is false until the upgrade to format version 11 is finished. Until then, all classes share one
	// limit.
	Enforced bool `json:"enforced"`
	// Complete is false if the node has not yet loaded the entries of every shard.
	Complete bool `json:"complete"`
	// Budgets lists each class, followed by the applications that have entries in it. Idempotency keys are
	// limited only for each application.
	Budgets []Budget `json:"budgets"`
}

// Budget is the usage of a class of shared state or, if Application is set, of one application within it.
type Budget struct {
	Class       string `json:"class"`
	Application string `json:"application,omitempty"`
	// Entries and Bytes cover all shards.
	Entries int    `json:"entries"`
	Bytes   uint64 `json:"bytes"`
	// FullestShardBytes is the most that one shard holds, and ShardLimitBytes the most that it may hold.
	FullestShardBytes uint64 `json:"fullest_shard_bytes"`
	ShardLimitBytes   uint64 `json:"shard_limit_bytes"`
}

// Usage returns the usage of the budgets for shared state.
func (c *Client) Usage(ctx context.Context) (*Usage, error) {
	return call(ctx, c, ProcClusterUsage, &struct{}{})
}
