package presenter

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"quorumta/internal/admin/api"
)

// Node is one row of the node table.
type Node struct {
	Name  string
	State State
	// Since says since when the node has been down, if known. Stop says whether it can be stopped safely.
	Since, Stop          string
	Leads, Free, Version string
	// Act is the URL of the page that stops the node, if the user may do so.
	Act string
}

// Shard is one row of the shard table.
type Shard struct {
	ID                                 uint16
	Leader, Messages, Replicas, Behind string
}

// Cluster is the data of the cluster page.
type Cluster struct {
	Headline, More Line
	Alarms         []Todo
	Nodes          []Node
	Shards         []Shard
	Zones          []Line // the effect of losing each zone
}

// Todo is an issue that needs attention.
type Todo struct {
	Class      string
	What, Text Line
	// Do is the suggested action, and Link leads to the relevant page.
	Do, Link Line
}

// NodeGone is the name of the alert for an unresponsive member.
const NodeGone = "QuorumtaNodeDown"

// severityRank sorts nodes by state class, worst first.
var severityRank = map[string]int{"failed": 0, "deferred": 1, "delivered": 2}

// NodesOf returns the rows of the node table, unhealthy nodes first.
func NodesOf(c Clock, s *api.Status) []Node {
	var rows []Node
	for _, n := range s.Nodes {
		row := Node{Name: n.Name, State: State("Up/delivered"), Leads: formatShards(n.Leads), Free: "–", Version: cmp.Or(n.Version, "–")}
		if n.Free > 0 {
			row.Free = Size(int64(n.Free))
		}
		switch {
		case !n.Alive:
			row.State, row.Free = State("Down/failed"), "–"
			for _, a := range s.Alarms {
				if a.Name == NodeGone && a.Subject == n.Name {
					row.Since = " " + c.Since(a.Since.Time)
				}
			}
		case n.Leaving:
			row.State = State("Leaving/deferred")
		case n.Draining:
			row.State = State("Draining/deferred")
		case n.Low:
			row.State = State("Disk full/failed")
		case n.SlowDisk:
			row.State = State("Slow disk/deferred")
		case n.NotReady != nil:
			row.State = State("Not ready/failed")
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
	if why := s.Needs(n.Name); why != "" {
		return "No: " + why
	}
	return "Yes"
}

// ClusterOf builds the cluster page, whose headline says which nodes can be stopped safely. may is whether the
// user can perform actions.
func ClusterOf(c Clock, s *api.Status, may bool) Cluster {
	out := Cluster{Nodes: NodesOf(c, s)}
	var yes, no, gone []Piece
	why := ""
	for i := range out.Nodes {
		n := &out.Nodes[i]
		switch {
		case n.State.Word() == "Down":
			gone = append(gone, Piece{Text: n.Name})
		case n.Stop == "Yes":
			yes = append(yes, Piece{Text: n.Name})
			if may {
				n.Act = "/node/" + n.Name + "/stop"
			}
		default:
			no, why = append(no, Piece{Text: n.Name}), strings.TrimPrefix(n.Stop, "No: ")
		}
	}
	switch {
	case len(no) == 0 && len(yes) > 1:
		out.Headline = Of("Any one node can be stopped safely")
		out.More = Of("The other nodes take over its work. Wait until it has restarted and caught up before you stop the next one.")
	case len(yes) > 0:
		out.Headline = Of(joinList(9, yes), " can be stopped safely, but ", joinList(9, no), " cannot")
		out.More = Of("Stopping a required node would interrupt mail flow: ", why, ".")
	case len(no) > 0:
		out.Headline = Of("No node can be stopped safely")
		out.More = Of("Stopping a node would interrupt mail flow: ", why, ".")
		if len(gone) > 0 {
			out.More = Of("Start ", joinList(9, gone), " first. Stopping another node would interrupt mail flow: ", why, ".")
		}
	default:
		out.Headline = Of("No node is responding")
	}
	for _, a := range s.Alarms {
		out.Alarms = append(out.Alarms, alertTodo(c, s, &a))
	}
	for _, z := range s.Zones {
		out.Zones = append(out.Zones, Of("If zone ", z.Name, " fails: "+z.Without(len(s.Shards))+"."))
	}
	for _, sh := range s.Shards {
		out.Shards = append(out.Shards, shardRow(s, &sh))
	}
	return out
}

// alertTodo converts an alert to an issue.
func alertTodo(c Clock, s *api.Status, a *api.Alarm) Todo {
	t := Todo{Class: "deferred", What: Of(Named(siteKey.ReplaceAllString(a.What, "$1"))), Do: Of(a.Do)}
	if a.Urgent || a.Name == NodeGone {
		t.Class = "failed"
	}
	t.Text = Of(" (", c.Since(a.Since.Time))
	if a.Node != "" && a.Name != NodeGone && len(s.Nodes) > 1 {
		t.Text = Of(t.Text, ", reported by ", a.Node)
	}
	t.Text = Of(t.Text, ").")
	return t
}

// shardRow returns the table row of a shard, naming the replicas that are down or lagging.
func shardRow(s *api.Status, sh *api.Shard) Shard {
	row := Shard{ID: sh.ID, Leader: sh.Leader, Messages: Count(sh.Queued)}
	if sh.QueuedUnknown {
		row.Messages = "unknown"
	}
	gone := map[string]bool{}
	for _, n := range s.Nodes {
		gone[n.Name] = !n.Alive
	}
	var names, late []string
	for _, r := range sh.Replicas {
		names = append(names, r.Node)
		switch {
		case gone[r.Node]:
			late = append(late, r.Node+" is down")
		case !r.Follows(sh):
			late = append(late, fmt.Sprintf("%s is %s log entries behind", r.Node, Count(sh.Applied-r.Applied)))
		}
	}
	row.Replicas, row.Behind = strings.Join(names, ", "), cmp.Or(strings.Join(late, ", "), "none")
	return row
}

// siteKey matches the transport and TLS policy after the port in a destination key.
var siteKey = regexp.MustCompile(`(:\d+) \S+ (?:off|try|require|verify)(?: dane)?\b`)
