package alert

import (
	"slices"

	"quorumta/admin/api"
)

// Shortage says for lack of which resources a node is refusing all new clients.
type Shortage struct {
	Memory, Descriptors bool
	// Withdrawn is set if the node reports that it is not ready, so that its clients go to another.
	Withdrawn bool
}

// withShortage returns a node's problems with an alert for each resource whose shortage makes the node refuse clients.
// That alert replaces any milder one about the same resource.
func (r *evaluation) withShortage(problems []api.Alert, node string, s Shortage) []api.Alert {
	add := func(name, resource string) {
		id := name + "/" + node
		held := r.conditionDuration(id)
		a := newDerivedAlert(name, id, node, "", r.now.Add(-held))
		a.Node = node
		a.Impact = "Node " + node + " is refusing new clients: it is short of " + resource
		a.Summary = a.Impact
		a.Notice = held < quietPeriod && !r.open.has(id)
		a.Critical = !s.Withdrawn && r.conditionDuration("alone/"+id) >= quietPeriod
		problems = slices.DeleteFunc(problems, func(b api.Alert) bool { return b.ID == id })
		problems = append(problems, a)
	}
	if s.Memory {
		add(memoryLow, "memory")
	}
	if s.Descriptors {
		add(descriptorsLow, "file descriptors")
	}
	return problems
}
