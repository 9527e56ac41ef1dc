// Package replicas runs a node's replicas (Set) and reconciles them with the cluster map (Reconciler).
//
// The Reconciler opens newly assigned replicas, and deletes those that have moved elsewhere once the shard's
// leader confirms that. It resumes a stopped replica if possible, rebuilds a damaged one, and reopens one
// whose shard has been sealed. A Set is safe for concurrent use; a Reconciler is not.
package replicas
