package testcmd

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"

	"quorumta/admin/api"
	"quorumta/mail"
)

// hopTable holds the steps of one hop, by node.
type hopTable struct {
	title string
	steps map[string][]api.TestStep
}

// formatDeliveryTest returns a table for each hop, with a column for each node, and a summary.
func formatDeliveryTest(r *api.DeliveryTest) string {
	var b strings.Builder
	for _, t := range groupByHop(r.Nodes) {
		t.write(&b, r.Nodes)
	}
	nodes := map[api.TestResult][]string{}
	for _, n := range r.Nodes {
		nodes[n.Result] = append(nodes[n.Result], n.Node)
		if n.Error != "" {
			fmt.Fprintf(&b, "%s: %s\n", n.Node, mail.Printable(n.Error))
		}
	}
	writeNotes(&b, r.Nodes)
	var parts []string
	for _, result := range []api.TestResult{api.TestFailed, api.TestUnknown, api.TestOK} {
		if len(nodes[result]) > 0 {
			parts = append(parts, string(result)+" on "+strings.Join(nodes[result], ", "))
		}
	}
	fmt.Fprintf(&b, "From <%s> to <%s>: %s.\n", r.Sender, r.Address, strings.Join(parts, "; "))
	if r.Message == nil {
		b.WriteString("No message was sent. Add --send to send one.\n")
	}
	return b.String()
}

// writeNotes writes each distinct note once, with the nodes that have made it.
func writeNotes(b *strings.Builder, nodes []api.NodeTest) {
	reporters := map[string][]string{}
	for _, n := range nodes {
		if n.Note != "" {
			reporters[n.Note] = append(reporters[n.Note], n.Node)
		}
	}
	for _, note := range slices.Sorted(maps.Keys(reporters)) {
		fmt.Fprintf(b, "Policy on %s: %s.\n", strings.Join(reporters[note], ", "), mail.Printable(note))
	}
}

// groupByHop returns the hops of all nodes in the order of their first appearance.
func groupByHop(nodes []api.NodeTest) (tables []hopTable) {
	for _, n := range nodes {
		for _, h := range n.Hops {
			title := h.Recipient
			if h.Hop != "" {
				title += " via " + h.Hop
			}
			i := slices.IndexFunc(tables, func(t hopTable) bool { return t.title == title && t.steps[n.Node] == nil })
			if i < 0 {
				i = len(tables)
				tables = append(tables, hopTable{title, map[string][]api.TestStep{}})
			}
			tables[i].steps[n.Node] = h.Steps
		}
	}
	return tables
}

// write writes a row for each stage that a node has reached. Details that differ between nodes get a line each.
func (t hopTable) write(b *strings.Builder, nodes []api.NodeTest) {
	fmt.Fprintln(b, mail.Printable(t.title))
	w := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
	fmt.Fprint(w, "STEP\t")
	for _, n := range nodes {
		fmt.Fprint(w, n.Node, "\t")
	}
	fmt.Fprintln(w, "DETAIL")
	for _, stage := range api.TestStages {
		cells := string(stage) + "\t"
		var details []string
		reporters := map[string][]string{}
		for _, n := range nodes {
			i := slices.IndexFunc(t.steps[n.Node], func(s api.TestStep) bool { return s.Stage == stage })
			if i < 0 {
				cells += "-\t"
				continue
			}
			step := t.steps[n.Node][i]
			cells += strings.Replace(string(step.Result), string(api.TestFailed), "FAILED", 1) + "\t"
			if reporters[step.Detail] == nil {
				details = append(details, step.Detail)
			}
			reporters[step.Detail] = append(reporters[step.Detail], n.Node)
		}
		for _, detail := range details {
			if len(details) > 1 {
				detail = strings.Join(reporters[detail], ", ") + ": " + detail
			}
			fmt.Fprintln(w, cells+mail.Printable(detail))
			cells = strings.Repeat("\t", 1+len(nodes))
		}
	}
	_ = w.Flush() // a strings.Builder cannot fail
	b.WriteByte('\n')
}

// formatEvent returns one line about an event of the test message.
func formatEvent(e api.Event) string {
	line := e.Event
	if e.Recipient != "" {
		line += " " + e.Recipient
	}
	if node := cmp.Or(e.Helper, e.Node); node != "" {
		line += " on " + node
	}
	if a := e.AttemptDetails; a != nil && a.Reply != "" {
		line += ": " + a.Reply
	}
	return "  " + mail.Printable(line)
}

// summarizeMessage returns a sentence about the result of the test message.
func summarizeMessage(m *api.TestMessage) string {
	switch {
	case m.Error != "":
		return "Error: " + m.Error
	case m.Result == api.TestOK:
		return "The message was delivered to the next hop."
	case m.Result == api.TestFailed:
		return "The message was not delivered to all recipients."
	}
	return fmt.Sprintf("The message is still queued. Run quorumta queue show %s for the reason, or quorumta queue remove %[1]s to cancel it.", m.ID)
}
