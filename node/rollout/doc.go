// Package rollout distributes one shared configuration to all nodes of a cluster.
//
// A push is validated on each node together with that node's own settings, and then stored as an item of the cluster
// map. Every node that sees the item updates its directory and reloads, so the directory always shows what the node
// runs. The node's Mode decides whether a manual edit is kept until the next push, is overwritten, or is the only
// way to change the configuration.
//
// The history has a last confirmed configuration and at most one on trial. A node runs the one on trial only before
// its deadline, and only if the control group's leader has shown since the node started that the trial is still
// open. Otherwise it runs the last confirmed one.
//
// The package also compares the passwords and API keys of two configurations, and detects drift: local files that a
// node lacks, or that differ between nodes although they should be equal. Their checksums travel only between full
// nodes, keyed with a new random key for each comparison. They are never stored or displayed: a result names only
// files and nodes.
package rollout
