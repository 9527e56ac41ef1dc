package node

import (
	"cmp"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"quorumta/admin"
	"quorumta/admin/alert"
	"quorumta/admin/audit"
	"quorumta/admin/rejectlog"
	"quorumta/admin/stats"
	"quorumta/cluster"
	"quorumta/config"
	"quorumta/internal/rpc"
	"quorumta/node/readiness"
	"quorumta/node/recovery"
	"quorumta/node/rollout"
	"quorumta/node/setup"
	"quorumta/policy"
	"quorumta/smtp"
	"quorumta/telemetry/mailflow"
)

// wireRecords creates the statistics, the logs of rejections and discards, and the audit log.
func (n *node) wireRecords() error {
	f := n.startConfig
	n.drops = newDropSearch(n.cluster, n.queue)
	n.records = admin.Records{
		Drops: n.drops.search,
		Stats: stats.New(stats.Options{
			Dir: filepath.Join(f.DataDir, "stats"), Process: n.cluster.Boot(), Shards: n.queue.HostedShards, View: n.queue.View,
			Node: f.Node, Leaders: n.view.shardLeaders, Peers: n.view.livePeers, Call: n.cluster.Call, Now: n.queue.Now, Log: n.log,
		}),
		Rejections: rejectlog.New(rejectlog.Options{
			Dir: filepath.Join(f.DataDir, "refused"), Node: f.Node, Retention: n.retention.rejectionRetention,
			OnWritten: func() { n.records.Stats.SaveRejections() }, Peers: n.view.peerLiveness, Call: n.cluster.Call, Now: n.queue.Now, Log: n.log,
		}),
		Discards: rejectlog.New(rejectlog.Options{
			Dir: filepath.Join(f.DataDir, "discarded"), Node: f.Node, Discards: true, Retention: n.retention.rejectionRetention,
			OnWritten: func() {}, Peers: n.view.peerLiveness, Call: n.cluster.Call, Now: n.queue.Now, Log: n.log,
		}),
		Audit: audit.New(audit.Options{
			Node: f.Node, Queue: n.queue, File: filepath.Join(f.DataDir, audit.PendingFileName), Retention: n.retention.auditRetention,
			Witnesses: n.view.liveWitnesses, Call: n.cluster.Call, Log: n.log,
		}),
	}
	rpc.Register(n.cluster, n.records.Stats.Handlers(), n.records.Rejections.Handlers(), n.records.Discards.Handlers(), n.records.Audit.Handlers())
	n.activity = &activityRecorder{Activity: alert.NewActivity(), runningConfig: &n.runningConfig, isOwnAddress: n.isOwnAddress}
	n.mailFlow = mailflow.NewTracker()
	n.declareApplications(f)
	return n.records.Stats.RegisterApplicationMetrics(n.telemetry.UnlimitedMeter("application"))
}

// auditJoin records that this node has admitted another. credential is what the other has presented.
func (n *joinService) auditJoin(m setup.JoiningMember, credential string) {
	details := "address " + m.Address + "; incarnation " + m.Incarnation
	if m.Witness {
		details += "; witness"
	}
	n.audit.Submit(audit.Record{By: credential, Action: "cluster join", Arguments: details, Affected: []string{m.Name}, Count: 1})
}

// peerLiveness maps each other member to whether it is alive.
func (n *clusterView) peerLiveness() map[string]bool {
	all := map[string]bool{}
	for _, m := range n.cluster.Nodes() {
		if m.Name != n.cluster.Name() {
			all[m.Name] = m.Alive
		}
	}
	return all
}

// livePeers returns the names of the other members that are alive.
func (n *clusterView) livePeers() []string {
	all := n.peerLiveness()
	maps.DeleteFunc(all, func(_ string, alive bool) bool { return !alive })
	return slices.Collect(maps.Keys(all))
}

// liveWitnesses returns the names of the witnesses among the live peers.
func (n *clusterView) liveWitnesses() []string {
	m := n.cluster.Map()
	return slices.DeleteFunc(n.livePeers(), func(name string) bool {
		member, _ := m.Member(name)
		return !member.Witness
	})
}

// sessionRecorder passes the results of SMTP transactions on to the logs, statistics and monitors that need them.
type sessionRecorder struct {
	records    admin.Records
	activity   *activityRecorder
	cluster    *cluster.Node
	pushes     *rollout.Manager
	withdrawal *readiness.WithdrawalMonitor
	silence    *recovery.Silence
	drops      *dropSearch
}

// recordFailedSession adds a failed session to the rejection log. The statistics count only rejections.
func (n *sessionRecorder) recordFailedSession(r smtp.Rejection) {
	c := &r.Client
	n.records.Rejections.AddFailure(rejectlog.Rejection{
		Stage: r.Stage, From: r.From, To: r.To, Reply: r.Reply,
		Client: c.IP, ClientName: c.Name, Helo: c.Helo, Login: c.Login, App: r.App, AssignedApp: r.Assigned, Listener: c.Listener,
	})
}

// recordDiscard adds discarded recipients to the log of discards.
func (n *sessionRecorder) recordDiscard(d smtp.Discard) {
	c := &d.Client
	n.records.Discards.Add(rejectlog.Rejection{
		Stage: d.Stage, From: d.From, To: d.To, Rewritten: d.Rewritten, Rule: d.Rule, HeaderID: d.HeaderID, QueueID: string(d.ID),
		Client: c.IP, ClientName: c.Name, Helo: c.Helo, Login: c.Login, App: d.App, AssignedApp: d.Assigned, Listener: c.Listener,
	})
}

// recordRejection adds a rejection to the rejection log and the statistics.
func (n *sessionRecorder) recordRejection(r smtp.Rejection) {
	n.activity.recordFailedLogin(&r)
	c := &r.Client
	entry := rejectlog.Rejection{
		Stage: r.Stage, From: r.From, To: r.To, Rule: r.Rule, Reply: r.Reply, Inputs: string(r.Inputs),
		Client: c.IP, ClientName: c.Name, Helo: c.Helo, Login: c.Login, App: r.App, AssignedApp: r.Assigned, Listener: c.Listener,
	}
	if !r.Repeated {
		n.sampleDeferred(&r)
		n.drops.noteRejection(&r)
		n.pushes.RecordRejection(entry)
	}
	entry.Login = cmp.Or(c.Login, r.User)                 // only for searches, since it may be unverified
	if r.Stage == "data" && n.cluster.Map().Encrypted() { // the rejection log is not, and these come from the body
		entry.Inputs = string(r.Inputs.Without(policy.PartsInput, policy.AttachedFieldsInput))
	}
	if r.Service != "" {
		entry.Reply += " (" + r.Service + " failed)"
	}
	n.records.Rejections.Add(entry)
	if r.Repeated {
		return
	}
	names := []stats.Name{
		stats.NameOf(stats.Client, c.IP), stats.NameOf(stats.Login, c.Login), stats.NameOf(stats.Sender, r.From), stats.NameOf(stats.App, r.App),
	}
	names = append(names, stats.NameOf(stats.Owner, entry.Owner().String()))
	for _, to := range r.To {
		_, name, ok := strings.CutLast(to, "@")
		if domain := stats.NameOf(stats.Domain, name); ok && !slices.Contains(names, domain) {
			names = append(names, domain)
		}
	}
	n.records.Stats.CountRejection(names...)
	n.records.Stats.CountRefusal(entry.Owner(), r.RateLimited)
}

// declareApplications gives metrics to the entries of f's applications.
func (n *node) declareApplications(f *config.File) {
	names := make([]string, len(f.Applications))
	for i := range f.Applications {
		names[i] = f.Applications[i].Name
	}
	n.records.Stats.DeclareApplications(names)
}

// shardLeaders implements stats.Options.Leaders.
func (n *clusterView) shardLeaders() map[uint16]stats.Leader {
	leaders := map[uint16]stats.Leader{}
	for _, s := range n.cluster.Status() {
		leaders[s.ID] = stats.Leader{Node: s.Leader, Term: s.Term}
	}
	return leaders
}
