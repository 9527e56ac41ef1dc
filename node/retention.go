package node

import (
	"context"
	"math"
	"time"

	"quorumta/admin/audit"
	"quorumta/node/retention"
	"quorumta/queue"
)

// wireRetention sets up the node's part in the cluster's retention limits.
func (n *node) wireRetention() {
	manager := retention.New(retention.Options{
		Node:      n.cluster,
		Name:      n.startConfig.Node,
		Call:      n.cluster.Call,
		SyncState: n.configurationSyncState,
		SyncMap:   func(ctx context.Context) error { return n.pushes.SyncMap(ctx) },
		Audit:     n.auditRetentionChange,
		Now:       func() (time.Time, bool) { return n.queue.Now(), n.queue.IsClockTrusted() },
		Log:       n.log,
	}, retention.ConfiguredLimits(n.startConfig))
	n.retention = retentionLimits{manager}
}

// configurationSyncState implements retention.Options.SyncState.
func (n *node) configurationSyncState() retention.SyncState {
	switch {
	case !n.pushes.CaughtUp(), n.pushes.RunsUnconfirmed(), n.pushes.DiffersFromLatest():
		return retention.OutOfSync
	case n.pushes.IsManagedByPush():
		return retention.ManagedByPush
	}
	return retention.ManagedByFile
}

// auditRetentionChange implements retention.Options.Audit.
func (n *node) auditRetentionChange(c retention.Change) {
	n.records.Audit.Submit(audit.Record{By: audit.SystemActor, Action: c.Action, Arguments: c.Details, Affected: []string{string(c.Key)}, Count: 1})
}

// retentionLimits gives each store the cluster's limits in the form that it takes.
type retentionLimits struct {
	*retention.Manager
}

// queueRetention implements queue.Options.Retention.
func (n *retentionLimits) queueRetention() queue.Retention {
	return queue.Retention{
		Provisional: !n.IsKnown(),
		History:     n.Period(retention.History),
		Content:     n.Period(retention.Content),
		Undelivered: n.Period(retention.Undelivered),
		Failed:      n.Period(retention.Failed),
	}
}

// auditRetention returns the limits of the audit log.
func (n *retentionLimits) auditRetention() audit.Retention {
	if !n.IsKnown() {
		return audit.Retention{Period: math.MaxInt64, ClassBytes: math.MaxUint64}
	}
	return audit.Retention{Period: n.Period(retention.Audit), ClassBytes: uint64(n.Limit(retention.AuditSize))}
}

// rejectionRetention implements rejectlog.Options.Retention.
func (n *retentionLimits) rejectionRetention() (period time.Duration, known bool) {
	known = n.IsKnown()
	return n.Period(retention.Refused), known
}
