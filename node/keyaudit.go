package node

import (
	"context"
	"fmt"
	"slices"

	"quorumta/admin/audit"
	"quorumta/cluster/control"
	"quorumta/internal/encryption"
)

// keysLoadedAuditRecord returns the audit record of a reload that has changed a node's keys.
func keysLoadedAuditRecord(before, after []encryption.KeyID) audit.Record {
	return audit.Record{By: audit.SystemActor, Action: "encryption keys loaded", Arguments: fmt.Sprintf("keys %v; before %v", after, before)}
}

// keyChangeRecords returns the audit records of the keys that have been activated or retired between two maps.
func keyChangeRecords(before, after control.Map) (list []audit.Record) {
	add := func(action string, id encryption.KeyID, details string) {
		list = append(list, audit.Record{By: audit.SystemActor, Action: action, Arguments: details, Affected: []string{id.String()}, Count: 1})
	}
	if after.ActiveKey != before.ActiveKey {
		if before.Encrypted() {
			add("encryption key activated", after.ActiveKey, "replaces "+before.ActiveKey.String())
		} else {
			add("encryption key activated", after.ActiveKey, "encryption enabled")
		}
	}
	for _, old := range before.Keys {
		if !slices.ContainsFunc(after.Keys, func(k control.Key) bool { return k.ID == old.ID }) {
			add("encryption key retired", old.ID, "no longer needed")
		}
	}
	return list
}

// runAudit runs the audit log until ctx ends. While this node leads the control group, it records the changes to the
// cluster's keys.
// A failover at the moment of a change can lose its record.
func (n *node) runAudit(ctx context.Context) error {
	ended := make(chan error, 1)
	go func() { ended <- n.records.Audit.Run(ctx) }()
	for before := n.cluster.Map(); ; {
		changed := n.cluster.MapChanged()
		after := n.cluster.Map()
		if n.cluster.Leader(0) == n.startConfig.Node {
			for _, r := range keyChangeRecords(before, after) {
				n.records.Audit.Submit(r)
			}
		}
		before = after
		select {
		case <-changed:
		case err := <-ended:
			return err
		}
	}
}
