package presenter

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"quorumta/internal/admin/api"
)

// Node is a row about a node.
type Node struct {
	Name  string
	State State
	// Since says since when, where that is known; Stop, whether it may be stopped.
	Since, Stop          string
	Leads, Free, Version string
	// Act leads to the page that stops it, where somebody may.
	Act string
}

// Shard is a row about a shard.
type Shard struct {
	ID                                 uint16
	Leader, Messages, Replicas, Behind string
}

// Cluster is what its page says.
type Cluster struct {
	Headline, More Line
	Alarms         []Todo
	Nodes          []Node
	Shards         []Shard
	Zones          []Line // what the loss of each would cost
}

// Todo is something that needs somebody.
type Todo struct {
	Class      string
	What, Text Line
	// Do says what to do, Link leads to where it can be done.
	Do, Link Line
}

// NodeGone is the name of the alarm that a member does not answer.
const NodeGone = "QuorumtaNodeDown"

// troubles sort nodes: those first that need somebody.
var troubles = map[string]int{"failed": 0, "deferred": 1, "delivered": 2}

// NodesOf are the rows of all nodes, troubled ones first.
func NodesOf(c Clock, s *api.Status) []Node {
	var rows []Node
	for _, n := range s.Nodes {
		row := Node{Name: n.Name, State: State("Up/delivered"), Leads: leads(n.Leads), Free: "–", Version: cmp.Or(n.Version, "–")}
		if n.Free > 0 {
			row.Free = Size(int64(n.Free))
		}
		switch {
		case !n.Alive:
			row.State, row.Free = State("Down/failed"), "–"
			for _, a := range s.Alarms {
				if a.Name == NodeGone && strings.Contains(a.What, n.Name+" ") {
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
		}
		row.Stop = mayStop(s, n)
		rows = append(rows, row)
	}
	slices.SortStableFunc(rows, func(a, b Node) int {
		return cmp.Or(cmp.Compare(troubles[a.State.Class()], troubles[b.State.Class()]), strings.Compare(a.Name, b.Name))
	})
	return rows
}

// leads lists shards by ID. It includes the noun, so that the IDs cannot be mistaken for counts.
func leads(shards []uint16) string {
	switch len(shards) {
	case 0:
		return "no shards"
	case 1:
		return fmt.Sprint("shard ", shards[0])
	}
	return "shards " + strings.Trim(strings.ReplaceAll(fmt.Sprint(shards), " ", ", "), "[]")
}

// mayStop says whether a node can be missed now.
func mayStop(s *api.Status, n api.Node) string {
	if !n.Alive {
		return "Already down"
	}
	if why := s.Needs(n.Name); why != "" {
		return "No: " + why
	}
	return "Yes"
}

// ClusterOf tells whether a node may be restarted, and what else there is to know.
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
		out.Headline = Of(list(9, yes), " can be stopped safely, but ", list(9, no), " cannot")
		out.More = Of("Stopping a required node would interrupt mail flow: ", why, ".")
	case len(no) > 0:
		out.Headline = Of("No node can be stopped safely")
		out.More = Of("Stopping a node would interrupt mail flow: ", why, ".")
		if len(gone) > 0 {
			out.More = Of("Start ", list(9, gone), " first. Stopping another node would interrupt mail flow: ", why, ".")
		}
	default:
		out.Headline = Of("No node is responding")
	}
	for _, a := range s.Alarms {
		out.Alarms = append(out.Alarms, alarmed(c, s, &a))
	}
	for _, z := range s.Zones {
		out.Zones = append(out.Zones, Of("If zone ", z.Name, " fails: "+z.Without(len(s.Shards))+"."))
	}
	for _, sh := range s.Shards {
		out.Shards = append(out.Shards, shardOf(s, &sh))
	}
	return out
}

// alarmed is an alarm as something to do.
func alarmed(c Clock, s *api.Status, a *api.Alarm) Todo {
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

func shardOf(s *api.Status, sh *api.Shard) Shard {
	row := Shard{ID: sh.ID, Leader: sh.Leader, Messages: Count(sh.Queued)}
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

// siteKey finds what the key of a site says behind its hosts: how mail goes there.
var siteKey = regexp.MustCompile(`(:\d+) \S+ (?:off|try|require|verify)(?: dane)?\b`)
