package notify

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/admin/api"
	"quorumta/delivery/limit"
	"quorumta/internal/rpc"
)

// callTest is the RPC that makes a node send a test notification to the named channel, or to all.
const callTest rpc.Method[string, []api.AlertTestResult] = "alerts.test"

// Test sends a test notification, whatever the channel's severity. It returns an error if this node has no such
// channel.
func (n *Notifier) Test(ctx context.Context, q api.AlertTestRequest) (*api.AlertTest, error) {
	if _, err := n.currentSettings().selectDestinations(q.Channel); err != nil {
		return nil, err
	}
	var others []string
	for _, p := range n.o.Peers() {
		if q.AllNodes && !p.Witness {
			others = append(others, p.Name)
		}
	}
	results := n.testLocally(ctx, q.Channel)
	for _, r := range callTest.CallAll(ctx, n.o.Call, others, sendTimeout+peerTimeout, q.Channel) {
		if r.Err != nil {
			results = append(results, api.AlertTestResult{Node: r.Node, Outcome: api.AlertTestUnknown, Error: r.Err.Error()})
		}
		results = append(results, r.Response...)
	}
	slices.SortStableFunc(results, func(a, b api.AlertTestResult) int { return strings.Compare(a.Node, b.Node) })
	return &api.AlertTest{Results: results}, nil
}

// testLocally sends a test notification from this node.
func (n *Notifier) testLocally(ctx context.Context, channel string) []api.AlertTestResult {
	settings := n.currentSettings()
	selected, err := settings.selectDestinations(channel)
	if err != nil {
		return []api.AlertTestResult{{Node: n.o.Node, Outcome: api.AlertTestFailed, Error: err.Error()}}
	}
	m := newTestNotification(settings.origin, time.Now())
	m.purpose = limit.WithOperatorLogin()
	results := make([]api.AlertTestResult, len(selected))
	var sending sync.WaitGroup
	for i, d := range selected {
		sending.Go(func() {
			results[i] = api.AlertTestResult{Node: n.o.Node, Channel: d.channel, Recipient: d.recipient, Outcome: api.AlertTestSent}
			if err := d.send(ctx, m); err != nil {
				results[i].Outcome = api.AlertTestFailed
				results[i].Error = sanitizeLine(err.Error())
			}
		})
	}
	sending.Wait()
	return results
}

// selectDestinations returns the destinations of the named channel or the heartbeat, or all of them for "". Contacts
// are included only if their channel is named.
func (s Settings) selectDestinations(channel string) ([]destination, error) {
	if s.witness {
		return nil, errors.New("a witness sends no notifications; run the command on a full node")
	}
	all := slices.DeleteFunc(slices.Clone(s.destinations), func(d destination) bool { return d.application != "" && d.channel != channel })
	if s.heartbeat != nil {
		all = append(all, *s.heartbeat)
	}
	if len(all) == 0 {
		return nil, errors.New("no alert channel is configured; add one to alerts.channels and run quorumta apply (see docs/alerts.md)")
	}
	var names []string
	for _, d := range all {
		names = append(names, d.channel)
	}
	all = slices.DeleteFunc(all, func(d destination) bool { return channel != "" && d.channel != channel })
	if len(all) == 0 {
		return nil, fmt.Errorf("there is no alert channel %q; use one of: %s", channel, strings.Join(slices.Compact(names), ", "))
	}
	return all, nil
}
