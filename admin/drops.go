package admin

import (
	"context"

	"quorumta/admin/api"
	"quorumta/cluster/control"
	"quorumta/queue/query"
)

// DropSearch returns the selected mail in the drop directories of all nodes, or nil if there is none.
type DropSearch func(context.Context, query.Selection) *api.DropReport

// find returns as much of the report as the caller may see. search may be nil.
func (search DropSearch) find(ctx context.Context, s query.Selection) *api.DropReport {
	if search == nil || s.Restored || (s.State != "" && s.State != "deferred") {
		return nil
	}
	report := search(ctx, s)
	if report != nil && (s.Scope != nil || !callerOf(ctx).HasRole(string(control.RoleAdmin))) {
		for i := range report.Nodes {
			report.Nodes[i].Files = nil
		}
	}
	return report
}

// addTo adds the mail that a change of the target cannot reach to its result. It must precede the change, or it would miss
// a message that enters the queue meanwhile.
func (search DropSearch) addTo(ctx context.Context, result *api.Result, to commandTarget) {
	if to.id == "" {
		result.Drops = search.find(ctx, to.selection)
		result.Warnings = append(result.Warnings, result.Drops.Warnings()...)
	}
}
