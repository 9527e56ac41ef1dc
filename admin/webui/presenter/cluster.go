package presenter

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorumta/admin/alert"
	"quorumta/admin/api"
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
	Class            string // of the headline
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
	// Advice is the suggested action. Link leads to the relevant page, and may go on with the buttons that Advice names.
	Advice, Link Line
	// Details holds what only an administrator needs, such as shard numbers and reply codes.
	Details []Line
}

// NodeDownAlert is the name of the alert for an unresponsive member.
const NodeDownAlert = "QuorumtaNodeDown"

// severityRank sorts nodes by state class, worst first.
var severityRank = map[string]int{"failed": 0, "deferred": 1, "held": 2, "delivered": 3}

// NodeRows returns the rows of the node table, unhealthy nodes first.
func NodeRows(c Clock, s *api.Status) []Node {
	var rows []Node
	for _, n := range s.Nodes {
		row := Node{
			Name: n.Name, State: nodeState(&n), Stop: stopVerdict(s, n), LeaderOf: formatShards(n.LeaderOf), Free: "–", Version: cmp.Or(n.Version, "–"),
		}
		if n.FreeBytes > 0 && n.Alive {
			row.Free = FormatSize(int64(n.FreeBytes))
		}
		for _, a := range s.Alerts {
			if !n.Alive && a.Name == NodeDownAlert && a.Subject == n.Name {
				row.Since = c.Since(a.Since.Time)
			}
		}
		rows = append(rows, row)
	}
	slices.SortStableFunc(rows, func(a, b Node) int {
		return cmp.Or(cmp.Compare(severityRank[a.State.Class()], severityRank[b.State.Class()]), strings.Compare(a.Name, b.Name))
	})
	return rows
}

// nodeState returns the state of a node.
func nodeState(n *api.Node) State {
	switch {
	case n.Refusal != "":
		return "Too old/failed/The other nodes refuse this node until it is upgraded."
	case !n.Alive:
		return "Down/failed/The node is stopped, or cannot be reached."
	case n.Leaving:
		return "Leaving/deferred/The node has been removed, and its mail is moving to the other nodes."
	case n.Draining:
		return "Draining/deferred/The node is handing its work to the other nodes, and will then stop."
	case n.LowDisk:
		return "Disk full/failed/The node has less free disk space than it must keep."
	case n.SlowDisk:
		return "Slow disk/deferred/The node’s disk is stalled or slow, so the other nodes deliver its mail."
	case n.NotReady != nil:
		return "Not ready/failed/The node is running, but cannot accept mail."
	case n.Cordoned:
		return "Cordoned/held/An operator keeps the node from delivering mail. It still accepts mail."
	}
	return "Up/delivered/The node is running and in contact."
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

// alreadyDown is the stopVerdict of a node that does not respond.
const alreadyDown = "Already down"

// stopVerdict returns "Yes" if n can be stopped safely, and otherwise the reason why not.
func stopVerdict(s *api.Status, n api.Node) string {
	if !n.Alive {
		return alreadyDown
	}
	if reason := cmp.Or(s.StopImpact(n.Name), s.AddressLoss(n.Name, time.Minute)); reason != "" {
		return "No: " + plainWords(reason)
	}
	return "Yes"
}

// NewClusterPage builds the cluster page, whose headline says which nodes can be stopped safely, unless a shard has no
// leader.
func NewClusterPage(c Clock, s *api.Status, canOperate bool) Cluster {
	out := Cluster{Class: "deferred", Nodes: NodeRows(c, s), Addresses: s.FloatingAddresses, Drift: describeDrift(s)}
	var safeToStop, required, down []Piece
	reason := ""
	for i := range out.Nodes {
		n := &out.Nodes[i]
		switch {
		case n.Stop == alreadyDown:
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
		out.Class = "delivered"
		out.Detail = NewLine("The other nodes take over its work. Wait until it has restarted and caught up before you stop the next one.")
	case len(safeToStop) > 0:
		out.Headline = NewLine(joinList(9, safeToStop), " can be stopped safely, but ", joinList(9, required), " cannot")
		out.Detail = NewLine("Stopping a required node would interrupt mail flow: ", reason, ".")
	case len(required) > 0:
		out.Headline = NewLine("No node can be stopped safely")
		out.Detail = NewLine("Stopping a node would interrupt mail flow: ", reason, ".")
		switch {
		case len(down) > 0 && s.CountLeaderless() > 0:
			out.Detail = NewLine("Start ", joinList(9, down), " first.")
		case len(down) > 0:
			out.Detail = NewLine("Start ", joinList(9, down), " first. Stopping another node would interrupt mail flow: ", reason, ".")
		}
	default:
		out.Headline = NewLine("No node is responding")
	}
	if s.CountLeaderless() > 0 {
		out.Detail = NewLine(out.Headline, ". ", out.Detail)
		out.Headline = NewLine(RevealHidden(plainWords(s.Verdict())))
		out.Class = verdictClass(s, 0)
	}
	out.Alerts = append(unconfirmedPushIssues(c, s), clusterIssues(c, s)...)
	for _, z := range s.Zones {
		out.Zones = append(out.Zones, NewLine("If zone ", z.Name, " fails: "+plainWords(z.LossImpact(len(s.Shards)))+"."))
	}
	for _, sh := range s.Shards {
		out.Shards = append(out.Shards, shardRow(s, &sh))
	}
	return out
}

// clusterIssues returns the issues of the cluster page. It leaves the notices about mail to the overview.
func clusterIssues(c Clock, s *api.Status) (all []Issue) {
	for _, cause := range alert.GroupByCause(s.Problems) {
		if cause.Notice && cause.Node == "" {
			continue
		}
		issue := causeIssue(c, s, &cause)
		if issue.Link[0].To == clusterURL {
			issue.Link = nil
		}
		if cause.Notice {
			issue.Class = noticeClass
		}
		all = append(all, issue)
	}
	return all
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
