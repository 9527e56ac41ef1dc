package api

// Usage is the response to "cluster usage": how much of its budget each class of shared state uses.
type Usage struct {
	// Enforced is always true. It remains in the API for clients that read it.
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
