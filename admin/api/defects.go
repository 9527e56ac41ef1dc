package api

import (
	"fmt"
	"strings"
)

// Defect is an entry of the running configuration, or a line of a table, that loses, misroutes or exposes mail, or does
// not give the protection that it states.
type Defect struct {
	// File is relative to the configuration's directory if it is below that. Line is 0 if it is unknown.
	File    string `json:"file"`
	Line    int    `json:"line,omitempty"`
	Message string `json:"message"`
}

// String formats the defect as "file:line: message".
func (d Defect) String() string {
	if d.Line == 0 {
		return d.File + ": " + d.Message
	}
	return fmt.Sprintf("%s:%d: %s", d.File, d.Line, d.Message)
}

// DescribeDefects returns one line for each defect, with the nodes that have it. The position is that on the first of them.
func (s *Status) DescribeDefects() []string {
	type identity struct {
		file, message string
		// repetition distinguishes lines with the same mistake.
		repetition int
	}
	var order []identity
	texts := map[identity]string{}
	nodes := map[identity][]string{}
	add := func(id identity, text, node string) {
		if nodes[id] == nil {
			order = append(order, id)
			texts[id] = text
		}
		nodes[id] = append(nodes[id], node)
	}
	for _, n := range s.Nodes {
		c := n.Configuration
		if c == nil {
			continue
		}
		seen := map[identity]int{}
		for _, d := range c.Defects {
			first := identity{file: d.File, message: d.Message}
			add(identity{d.File, d.Message, seen[first]}, d.String(), n.Name)
			seen[first]++
		}
		if more := c.DefectCount - len(c.Defects); more > 0 {
			add(identity{repetition: more}, fmt.Sprintf("%d more; run quorumta check", more), n.Name)
		}
	}
	var lines []string
	for _, id := range order {
		lines = append(lines, fmt.Sprintf("DEFECT in the configuration of %s: %s", strings.Join(nodes[id], ", "), texts[id]))
	}
	return lines
}
