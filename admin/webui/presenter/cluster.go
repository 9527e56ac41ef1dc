package presenter

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/internal/lazyregexp"
)

// Node is one row of the node table.
type Node struct {
	Name  string
	State State
	// Since says since when the node has been down, if known. Stop says whether it can be stopped safely.
	Since, Stop             string
	LeaderOf, Free, Version string
	// StopURL is the URL of the page that stops the node, if the user may do so.
	StopURL string
}

// Shard is one row of the shard table.
type Shard struct {
	ID                              uint16
	Leader, Messages, Replicas, Lag string
}

// Cluster is the data of the cluster page.
type Cluster struct {
	Headline, Detail Line
	Stop             Line // which nodes can be stopped safely
	Alerts           []Issue
	Nodes            []Node
	Shards           []Shard
	Zones            []Line // the effect of losing each zone
	Addresses        []api.FloatingAddress
	Drift            []Line // the files and settings that differ between nodes
}

// Issue is an issue that needs attention.
type Issue struct {
	Class       string
	Title, Text Line
	// Advice is the suggested action, and Link leads to the relevant page.
	Advice, Link Line
}

// NodeDownAlert is the name of the alert for an unresponsive member.
const NodeDownAlert = "QuorumtaNodeDown"

// severityRank sorts nodes by state class, worst first.
var severityRank = map[string]int{"failed": 0, "deferred": 1, "delivered": 2}

// NodeRows returns the rows of the node table, unhealthy nodes first.
func NodeRows(c Clock, s *api.Status) []Node {
	var rows []Node
	for _, n := range s.Nodes {
		row := Node{Name: n.Name, State: State("Up/delivered"), LeaderOf: formatShards(n.LeaderOf), Free: "–", Version: cmp.Or(n.Version, "–")}
		if n.FreeBytes > 0 {
			row.Free = FormatSize(int64(n.FreeBytes))
		}
		switch {
		case !n.Alive:
			row.State = State("Down/failed")
			row.Free = "–"
			for _, a := range s.Alerts {
				if a.Name == NodeDownAlert && a.Subject == n.Name {
					row.Since = " " + c.Since(a.Since.Time)
				}
			}
		case n.Leaving:
			row.State = State("Leaving/deferred")
		case n.Draining:
			row.State = State("Draining/deferred")
		case n.LowDisk:
			row.State = State("Disk full/failed")
		case n.SlowDisk:
			row.State = State("Slow disk/deferred")
		case n.NotReady != nil:
			row.State = State("Not ready/failed")
		case n.Cordoned:
			row.State = State("Cordoned/deferred")
		}
		row.Stop = stopVerdict(s, n)
		rows = append(rows, row)
	}
	slices.SortStableFunc(rows, func(a, b Node) int {
		return cmp.Or(cmp.Compare(severityRank[a.State.Class()], severityRank[b.State.Class()]), strings.Compare(a.Name, b.Name))
	})
	return rows
}

// formatShards lists shards by ID. It includes the noun, so that the IDs cannot be mistaken for counts.
func formatShards(shards []uint16) string {
	switch len(shards) {
	case 0:
		return "no shards"
	case 1:
		return fmt.Sprint("shard ", shards[0])
	}
	return "shards " + strings.Trim(strings.ReplaceAll(fmt.Sprint(shards), " ", ", "), "[]")
}

// stopVerdict returns "Yes" if n can be stopped safely, and otherwise the reason why not.
func stopVerdict(s *api.Status, n api.Node) string {
	if !n.Alive {
		return "Already down"
	}
	if reason := cmp.Or(s.StopImpact(n.Name), s.AddressLoss(n.Name, time.Minute)); reason != "" {
		return "No: " + reason
	}
	return "Yes"
}

// NewClusterPage builds the cluster page, whose headline says which nodes can be stopped safely, unless a shard has no
// leader.
func NewClusterPage(c Clock, s *api.Status, canOperate bool) Cluster {
	out := Cluster{Nodes: NodeRows(c, s), Addresses: s.FloatingAddresses, Drift: describeDrift(s)}
	var safeToStop, required, down []Piece
	reason := ""
	for i := range out.Nodes {
		n := &out.Nodes[i]
		switch {
		case n.State.Label() == "Down":
			down = append(down, Piece{Text: n.Name})
		case n.Stop == "Yes":
			safeToStop = append(safeToStop, Piece{Text: n.Name})
			if canOperate {
				n.StopURL = "/node/" + n.Name + "/stop"
			}
		default:
			required = append(required, Piece{Text: n.Name})
			reason = strings.TrimPrefix(n.Stop, "No: ")
		}
	}
	switch {
	case len(required) == 0 && len(safeToStop) > 1:
		out.Headline = NewLine("Any one node can be stopped safely")
		out.Detail = NewLine("The other nodes take over its work. Wait until it has restarted and caught up before you stop the next one.")
	case len(safeToStop) > 0:
		out.Headline = NewLine(joinList(9, safeToStop), " can be stopped safely, but ", joinList(9, required), " cannot")
		out.Detail = NewLine("Stopping a required node would interrupt mail flow: ", reason, ".")
	case len(required) > 0:
		out.Headline = NewLine("No node can be stopped safely")
		out.Detail = NewLine("Stopping a node would interrupt mail flow: ", reason, ".")
		if len(down) > 0 {
			out.Detail = NewLine("Start ", joinList(9, down), " first. Stopping another node would interrupt mail flow: ", reason, ".")
		}
	default:
		out.Headline = NewLine("No node is responding")
	}
	out.Stop = out.Headline
	if slices.ContainsFunc(s.Shards, func(sh api.Shard) bool { return sh.Leader == "" }) {
		out.Headline = NewLine(RevealHidden(s.Verdict()))
		out.Detail = NewLine(out.Stop, ". ", out.Detail)
	}
	out.Alerts = unconfirmedPushIssues(c, s)
	for _, a := range mergeNodeNotices(s.Problems) {
		if !a.Notice || a.Node != "" { // the overview has the notices about mail
			out.Alerts = append(out.Alerts, alertIssue(c, s, &a))
		}
	}
	for _, z := range s.Zones {
		out.Zones = append(out.Zones, NewLine("If zone ", z.Name, " fails: "+z.LossImpact(len(s.Shards))+"."))
	}
	for _, sh := range s.Shards {
		out.Shards = append(out.Shards, shardRow(s, &sh))
	}
	return out
}

// alertIssue converts an alert to an issue.
func alertIssue(c Clock, s *api.Status, a *api.Alert) Issue {
	withoutReply := strings.TrimSuffix(a.Summary, a.Reply) // a reply is quoted unchanged
	summary := c.Localize(withoutReply) + a.Summary[len(withoutReply):]
	issue := Issue{Class: "deferred", Title: NewLine(DiagnosticText(siteKeyPattern.ReplaceAllString(summary, "$1"))), Advice: NewLine(c.Localize(a.Action))}
	if a.Critical || a.Name == NodeDownAlert {
		issue.Class = "failed"
	}
	issue.Text = NewLine(" (", c.Since(a.Since.Time))
	if a.Node != "" && a.Name != NodeDownAlert && len(s.Nodes) > 1 {
		issue.Text = NewLine(issue.Text, ", reported by ", a.Node)
	}
	if a.Unconfirmed {
		issue.Text = NewLine(issue.Text, ", currently unconfirmed")
	}
	issue.Text = NewLine(issue.Text, ").")
	if !strings.Contains(a.Summary, a.Reply) {
		issue.Text = NewLine(issue.Text, " Last reply: ", Quoted(a.Reply))
	}
	return issue
}

// shardRow returns the table row of a shard, naming the replicas that are down or lagging.
func shardRow(s *api.Status, sh *api.Shard) Shard {
	row := Shard{ID: sh.ID, Leader: sh.Leader, Messages: FormatCount(sh.Queued)}
	if sh.QueuedUnknown {
		row.Messages = "unknown"
	}
	down := map[string]bool{}
	for _, n := range s.Nodes {
		down[n.Name] = !n.Alive
	}
	var names, late []string
	for _, r := range sh.Replicas {
		names = append(names, r.Node)
		switch {
		case down[r.Node]:
			late = append(late, r.Node+" is down")
		case !r.IsCaughtUp(sh):
			late = append(late, fmt.Sprintf("%s is %s log entries behind", r.Node, FormatCount(sh.Applied-r.Applied)))
		}
	}
	row.Replicas = strings.Join(names, ", ")
	row.Lag = cmp.Or(strings.Join(late, ", "), "none")
	return row
}

// siteKeyPattern matches the transport and TLS policy after the port in a destination key.
var siteKeyPattern = lazyregexp.New(`(:\d+) \S+ (?:off|try|require|verify)(?: dane)?\b`)
