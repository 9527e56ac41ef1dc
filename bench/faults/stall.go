package faults

import (
	"bytes"
	"encoding/json"
	"os"
	"slices"
	"time"

	"quorumta/bench/harness"
)

// diskStall is a log record of a disk write that took a second. On a RAM disk, it means that the node got no CPU
// for that long.
type diskStall struct {
	Time time.Time `json:"time"`
	Node string    `json:"node"`
	Slow bool      `json:"slow"`
}

// stallWindow is the longest time between a stall and the observation of an election that it caused.
const stallWindow = 5 * time.Second

// readStalls returns the stalls in the logs of all nodes.
func readStalls(c *harness.Cluster) ([]diskStall, error) {
	var all []diskStall
	for _, n := range c.Nodes {
		text, err := os.ReadFile(n.LogFile)
		if err != nil {
			return nil, err
		}
		for line := range bytes.Lines(text) {
			var s diskStall
			if bytes.Contains(line, []byte(`"the disk is slow: `)) && json.Unmarshal(line, &s) == nil && s.Slow {
				all = append(all, s)
			}
		}
	}
	return all, nil
}

// attributeToStalls sets the cause of unexplained elections whose previous leader had just stalled.
func attributeToStalls(elections []election, stalls []diskStall) {
	for i := range elections {
		e := &elections[i]
		if e.Cause == "" && slices.ContainsFunc(stalls, func(s diskStall) bool {
			after := e.at.Sub(s.Time)
			return s.Node == e.From && after > 0 && after < stallWindow
		}) {
			e.Cause = "the leader had stalled for a second"
		}
	}
}
