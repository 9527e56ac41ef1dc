// Package delivery dispatches queued mail that is due. For each shard that this node leads, it scans the due index,
// routes the recipients and creates a job per destination. Package worker runs the jobs and records their outcomes.
//
// The due index is replicated state. The active queue (package activequeue) lives in this process and is rebuilt
// when the node becomes a shard's active leader. It is bounded, and one destination may fill only part of it. Jobs
// that do not fit stay in the index until a later sweep, so a failing or unresponsive destination never delays other
// mail. The newest rows are read separately from the sweep, so new mail is found first.
//
// Waiting for a suspension or a limit does not consume a retry step.
//
// A Deliverer is safe for concurrent use.
package delivery
