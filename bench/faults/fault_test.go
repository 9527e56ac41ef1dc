package faults

import (
	"testing"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
)

// Only messages that were offered to a surviving node during the fault count.
func TestLongestWait(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	f := nodeFailure{Victims: []*harness.Node{{SMTP: "victim"}}, At: at(100)}
	records := []load.Record{
		{FirstTarget: "other", StartedAt: at(90), At: at(99)},
		{FirstTarget: "other", StartedAt: at(99), At: at(102)},
		{FirstTarget: "victim", StartedAt: at(101), At: at(108)},
		{FirstTarget: "other", StartedAt: at(111), At: at(119)},
		{At: at(105)},
	}
	if got := f.LongestWaitSeconds(records, at(110)); got != 3 {
		t.Errorf("LongestWaitSeconds() = %v, want 3", got)
	}
}
