package node

import (
	"context"
	"time"

	"quorumta/admin"
	"quorumta/admin/api"
	"quorumta/cluster/counters"
	"quorumta/internal/rpc"
	"quorumta/policy/applications"
	"quorumta/sendapi"
)

const (
	// callApplications is the RPC for the applications in a node's file of API keys.
	callApplications rpc.Method[struct{}, []api.Application] = "view.applications"
	// keyCountTimeout is how long the other nodes may take to respond to it.
	keyCountTimeout = time.Second
)

// wireApplications lets the admin API report on applications. The cluster must not be running yet.
func (n *node) wireApplications() {
	callApplications.Handle(n.cluster, func(context.Context, struct{}) ([]api.Application, error) { return n.apiListener.Applications(), nil })
	n.admin.SetApplications(admin.Applications{
		Configured: n.configuredApplications, Keys: n.countAPIKeys, Quotas: n.applicationQuotas,
		Describe: func(name string) api.Application { return sendapi.DescribeApplication(n.queue, name) },
	})
}

// configuredApplications implements admin.Applications.Configured.
func (n *node) configuredApplications() map[string]bool {
	f := n.runningConfig.Load()
	declared := map[string]bool{}
	for _, team := range f.Web.Teams {
		for _, name := range team.ApplicationNames() {
			declared[name] = false
		}
	}
	for _, entry := range f.ApplicationSet().Entries() {
		declared[entry.Name] = true
	}
	return declared
}

// countAPIKeys implements admin.Applications.Keys. It queries all nodes, since not every node has the API port.
func (n *node) countAPIKeys(ctx context.Context) (counts map[string]int, complete bool) {
	ctx, cancel := context.WithTimeout(ctx, keyCountTimeout)
	defer cancel()
	byNode := callOthers(ctx, n.cluster, callApplications, struct{}{})
	byNode[n.cluster.Name()] = n.apiListener.Applications()
	counts = map[string]int{}
	for _, list := range byNode {
		for _, a := range list {
			counts[a.Name] = max(counts[a.Name], a.Keys)
		}
	}
	return counts, len(byNode) >= len(n.cluster.Nodes())
}

// applicationQuotas implements admin.Applications.Quotas.
func (n *node) applicationQuotas(ctx context.Context, name string) []api.Quota {
	quotas := []api.Quota{}
	entry := n.runningConfig.Load().ApplicationSet().ByName(name)
	if entry == nil {
		return quotas
	}
	add := func(unit string, limit *applications.Limit) {
		if limit == nil || limit.Max < 0 {
			return
		}
		quota := api.Quota{Unit: unit, Limit: limit.Max, PerSeconds: int64(limit.Window / time.Second)}
		if used, err := n.counters.Get(ctx, counters.Key{Set: entry.RuleName() + "." + unit, Name: entry.Name}, limit.Window); err == nil {
			quota.Used = &used
		}
		quotas = append(quotas, quota)
	}
	add("messages", entry.Messages)
	add("recipients", entry.Recipients)
	return quotas
}
