package admin

import (
	"context"
	"slices"
	"time"

	"quorumta/admin/alert"
	"quorumta/admin/api"
	"quorumta/cluster"
	"quorumta/cluster/counters"
	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/rpc"
	"quorumta/policy/applications"
)

const (
	// callApplications is the RPC for the applications in a node's file of API keys.
	callApplications rpc.Method[struct{}, []api.Application] = "view.applications"
	// callWebhookAttempts is the RPC for a node's recent requests to the webhooks of one application.
	callWebhookAttempts rpc.Method[string, []api.WebhookAttempt] = "view.webhook-attempts"
	// applicationCallTimeout is how long the other nodes may take to respond to them.
	applicationCallTimeout = time.Second
)

// ApplicationSources implements Applications with a node's configuration, rate limit counters and API port.
type ApplicationSources struct {
	Node     *cluster.Node
	Counters *counters.Counters
	Activity *alert.Activity
	// Config returns the running configuration.
	Config func() *config.File
	// LocalKeys returns the applications in this node's file of API keys.
	LocalKeys func() []api.Application
	// LocalAttempts returns this node's recent requests to an application's webhooks.
	LocalAttempts func(name string) []api.WebhookAttempt
	// DescribeStored is Describe, which needs the package of the HTTP API.
	DescribeStored func(name string) api.Application
}

// RegisterHandlers registers the RPCs through which other nodes read LocalKeys and LocalAttempts. The cluster must not be running yet.
func (n *ApplicationSources) RegisterHandlers() {
	callApplications.Handle(n.Node, func(context.Context, struct{}) ([]api.Application, error) { return n.LocalKeys(), nil })
	callWebhookAttempts.Handle(n.Node, func(_ context.Context, name string) ([]api.WebhookAttempt, error) { return n.LocalAttempts(name), nil })
}

// Describe implements Applications.
func (n *ApplicationSources) Describe(name string) api.Application { return n.DescribeStored(name) }

// Configured implements Applications.
func (n *ApplicationSources) Configured() map[string]bool {
	f := n.Config()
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

// Keys implements Applications. It queries all nodes, since not every node has the API port.
func (n *ApplicationSources) Keys(ctx context.Context) (counts map[string]int, complete bool) {
	byNode := rpc.Responses(callApplications.CallAll(ctx, n.Node.Call, n.Node.LivePeers(), applicationCallTimeout, struct{}{}))
	byNode[n.Node.Name()] = n.LocalKeys()
	counts = map[string]int{}
	for _, list := range byNode {
		for _, a := range list {
			counts[a.Name] = max(counts[a.Name], a.Keys)
		}
	}
	return counts, len(byNode) >= len(n.Node.Nodes())
}

// WebhookAttempts implements Applications. It queries all nodes, since the one that posts changes with a failover.
func (n *ApplicationSources) WebhookAttempts(ctx context.Context, name string) api.WebhookAttempts {
	byNode := rpc.Responses(callWebhookAttempts.CallAll(ctx, n.Node.Call, n.Node.LivePeers(), applicationCallTimeout, name))
	byNode[n.Node.Name()] = n.LocalAttempts(name)
	var all []api.WebhookAttempt
	for _, attempts := range byNode {
		all = append(all, attempts...)
	}
	return api.WebhookAttempts{Latest: api.LatestAttempts(all), UnknownNodes: max(len(n.Node.Nodes())-len(byNode), 0)}
}

// Settings implements Applications.
func (n *ApplicationSources) Settings(name string) *api.ApplicationSettings {
	entries := n.Config().Applications
	i := slices.IndexFunc(entries, func(a value.Application) bool { return a.Name == name })
	if i < 0 {
		return nil
	}
	a := &entries[i]
	return &api.ApplicationSettings{
		Clients: a.Clients, Users: a.Users, OnlyFrom: a.OnlyFrom, Senders: a.Senders, RecipientDomains: a.RecipientDomains,
		MaxBytes: int64(a.MaxSize), Router: a.Router, Viewers: a.Viewer, Operators: a.Operator, Contacts: a.Contact,
	}
}

// ExceededLimit implements Applications.
func (n *ApplicationSources) ExceededLimit(name string) *api.ExceededLimit {
	return n.Activity.ExceededLimit(name)
}

// Quotas implements Applications.
func (n *ApplicationSources) Quotas(ctx context.Context, name string) (quotas []api.Quota) {
	entry := n.Config().ApplicationSet().ByName(name)
	if entry == nil {
		return nil
	}
	add := func(unit string, limit *applications.Limit) {
		if limit == nil || limit.Max < 0 {
			return
		}
		quota := api.Quota{Unit: unit, Limit: limit.Max, PerSeconds: int64(limit.Window / time.Second)}
		if used, err := n.Counters.Get(ctx, counters.Key{Set: entry.RuleName() + "." + unit, Name: entry.Name}, limit.Window); err == nil {
			quota.Used = &used
		}
		quotas = append(quotas, quota)
	}
	add("messages", entry.Messages)
	add("recipients", entry.Recipients)
	return quotas
}
