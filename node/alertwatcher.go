package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"quorumta/admin/alert"
	"quorumta/admin/api"
	"quorumta/cluster"
	"quorumta/cluster/health"
	"quorumta/internal/rpc"
)

// callProblems returns a member's report.
const callProblems rpc.Method[alert.ReportRequest, alert.Report] = "problems.report"

// newAlertWatcher returns the node's alert watcher, and makes its list available to the other nodes and in the metrics.
func newAlertWatcher(o webOptions) *alert.Watcher {
	c := o.Cluster
	down := downSince{}
	w := alert.New(alert.Options{
		Node: c.Name(), Gather: o.Gather, Log: o.Log, File: filepath.Join(o.File.DataDir, alert.FileName),
		Activity: o.Activity, Expected: o.ExpectedApplications, Backlog: o.Destinations.Backlog, Flow: o.Flow, DeadLetters: o.DeadLetters, OldMail: o.OldMail,
		Shortage: o.Shortage, Floating: o.Floating, ExpiringCredentials: o.ExpiringCredentials,
		Cluster: func() alert.Cluster { return observeCluster(c, down) },
		Sites:   o.Destinations.NotableSites,
		SuspendedHops: func() []string {
			all, _ := o.Sites.SuspendedHops()
			return all
		},
		Fetch: func(ctx context.Context, node string, q alert.ReportRequest) (alert.Report, error) {
			return fetchProblemReport(ctx, c, node, q)
		},
	})
	callProblems.Handle(c, func(_ context.Context, q alert.ReportRequest) (alert.Report, error) { return w.Report(q), nil })
	if o.Meter != nil {
		if err := registerProblemMetrics(o.Meter, c, w); err != nil {
			o.Log.Warn("failed to register the metrics of problems", "error", err)
		}
	}
	return w
}

// observeCluster returns this node's view of the members and leaders.
func observeCluster(c *cluster.Node, down downSince) alert.Cluster {
	nodes := c.Nodes()
	shards := c.Status()
	view := alert.Cluster{Peers: map[string]bool{}, Leaders: map[uint16]string{}, Down: down.alerts(nodes, shards, time.Now())}
	// The cluster is bootstrapping until some Raft group has a leader or has passed its first term.
	view.Bootstrapping = !slices.ContainsFunc(append(shards, c.ControlStatus()), func(s health.ShardStatus) bool { return s.Term > 1 || s.Leader != "" })
	for _, n := range nodes {
		if n.Name != c.Name() {
			view.Peers[n.Name] = n.Alive
		}
		if isUnseenVoter(n, shards) {
			view.UnseenVoters = append(view.UnseenVoters, n.Name)
		}
		if n.Witness {
			view.Witnesses = append(view.Witnesses, n.Name)
		}
	}
	for _, s := range shards {
		view.Leaders[s.ID] = ""
		if s.Leader == c.Name() || view.Peers[s.Leader] {
			view.Leaders[s.ID] = s.Leader
		}
	}
	return view
}

// errRestrictedWitness means that this node is a witness that may learn nothing about mail.
var errRestrictedWitness = errors.New("a restricted witness may not ask for problems")

// fetchProblemReport returns another node's report. A witness is told nothing, and contributes only what it observes.
func fetchProblemReport(ctx context.Context, c *cluster.Node, node string, q alert.ReportRequest) (alert.Report, error) {
	if c.Restricted() {
		return alert.Report{}, errRestrictedWitness
	}
	member, _ := c.Map().Member(node)
	if member.Witness {
		q.Sites = nil
		q.FlowCursor = nil
	}
	report, err := callProblems.Call(ctx, c.Call, node, q)
	if member.Witness {
		report = alert.Report{Observed: report.Observed, Cursor: report.Cursor}
	}
	return report, err
}

const (
	// restartGrace is how long a node that drained, or has joined and not yet been seen, may be down without an alert.
	// It is probably restarting or starting.
	restartGrace = 5 * time.Minute
	// unseenVoterGrace is the same for a voter that has not responded since this node started. It may be dead, or only
	// slower to boot.
	unseenVoterGrace = 40 * time.Second
)

// isUnseenVoter reports whether a member has been part of a shard's quorum, but has not responded to this process.
func isUnseenVoter(n health.NodeStatus, shards []health.ShardStatus) bool {
	votes := func(r health.ReplicaStatus) bool { return r.Node == n.Name && r.Voter }
	return n.Boot == 0 && slices.ContainsFunc(shards, func(s health.ShardStatus) bool { return slices.ContainsFunc(s.Replicas, votes) })
}

// downSince records when each member went down. Only the alert watcher uses it.
type downSince map[string]time.Time

// alerts returns an alert for each unresponsive member, with the consequences for quorum. A planned absence is a
// notice. alerts also updates d to hold exactly the unresponsive members.
func (d downSince) alerts(nodes []health.NodeStatus, shards []health.ShardStatus, now time.Time) (all []api.Alert) {
	var dead, alive []string
	isPlanned := map[string]bool{}
	leaving := map[string]bool{}
	for _, n := range nodes {
		if n.Alive {
			alive = append(alive, n.Name)
			continue
		}
		dead = append(dead, n.Name)
		if _, known := d[n.Name]; !known {
			d[n.Name] = now
		}
		grace := restartGrace
		if isUnseenVoter(n, shards) {
			grace = unseenVoterGrace
		}
		// Boot is 0 for a member that has never responded.
		isPlanned[n.Name] = (n.Draining || n.Boot == 0) && now.Sub(d[n.Name]) < grace
		leaving[n.Name] = n.Leaving
	}
	maps.DeleteFunc(d, func(name string, _ time.Time) bool { return !slices.Contains(dead, name) })
	quorum := (len(dead)+len(alive))/2 + 1
	// Shard 0 is the control group, which holds no mail.
	hasLiveLeader := func(s health.ShardStatus) bool { return s.ID != 0 && slices.Contains(alive, s.Leader) }
	for _, name := range dead {
		a := api.Alert{Name: "QuorumtaNodeDown", Summary: "Node " + name + " is gone", Subject: name, DocAnchor: "a-node-is-down"}
		switch spare := len(alive) - quorum; {
		case spare < 0 && slices.ContainsFunc(shards, hasLiveLeader):
			a.Critical = true
			a.Action = "At least half of the nodes are down, but some shards still have a leader. Run quorumta cluster status to see which shards lack one. " + alert.StartAdvice
		case spare < 0:
			a.Critical = true
			a.Action = "The remaining nodes have no quorum, so clients receive temporary failures (4xx) unless they may use a fallback queue. " + alert.StartAdvice + " " + api.SurviveAdvice
		case slices.ContainsFunc(shards, func(s health.ShardStatus) bool { return !slices.Contains(alive, s.Leader) }):
			a.Action = "Some shards have no leader, so their mail is not being delivered. Run quorumta cluster status to see which. " + alert.StartAdvice
		case leaving[name]:
			a.Action = fmt.Sprintf("Its work has moved to %s, and it is being removed. Run quorumta cluster status to see its remaining replicas.", api.JoinNames(alive))
		case spare == 0:
			a.Action = fmt.Sprintf("Its work has moved to %s. If one more node fails, the cluster loses quorum and stops accepting mail. %s",
				api.JoinNames(alive), alert.StartAdvice)
		case slices.ContainsFunc(shards, func(s health.ShardStatus) bool { return hasNoSpareVoter(s, alive) }):
			a.Action = fmt.Sprintf("Its work has moved to %s. If one more node fails, some shards may lose quorum and stop delivering their mail. %s",
				api.JoinNames(alive), alert.StartAdvice)
		default:
			a.Action = fmt.Sprintf("Its work has moved to %s. %s", api.JoinNames(alive), alert.StartAdvice)
		}
		a.Notice = isPlanned[name] && !a.Critical
		all = append(all, a)
	}
	return all
}

// hasNoSpareVoter reports whether the shard needs all of its live voters for a quorum.
func hasNoSpareVoter(s health.ShardStatus, alive []string) bool {
	voters := 0
	up := 0
	for _, r := range s.Replicas {
		if !r.Voter {
			continue
		}
		voters++
		if slices.Contains(alive, r.Node) {
			up++
		}
	}
	return up == voters/2+1
}
