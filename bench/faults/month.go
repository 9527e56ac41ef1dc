package faults

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
)

// The month scenario runs a month's worth of maintenance and failures on one cluster within an hour. The
// cluster relays to a smarthost with the retry rules that init generates. In addition to the delivery
// guarantees, no node may reply 4xx while there is a quorum, each failure must raise its alert, and no other
// alert may fire.

// smarthostOutageFault is the name of the round with a long smarthost outage.
const smarthostOutageFault = "smart-host-away"

// expectation lists the alerts and refusals expected in a round of the month scenario.
type expectation struct {
	// alerts are the legitimate alerts. If there are any, at least one must fire.
	alerts []string
	// tolerated are alerts that may fire through no fault of the binary under test.
	tolerated []string
	// noQuorum means that quorum is lost for a time, so 4xx replies are correct.
	noQuorum bool
}

// expectations is keyed by fault name. Other faults are planned work and allow no alert and no 4xx.
var expectations = map[string]expectation{
	"upgraded":           {tolerated: []string{"QuorumtaNodeDown"}}, // the older version reports a restarting node as down
	"kill-leader":        {alerts: []string{"QuorumtaNodeDown"}},
	"member-replaced":    {alerts: []string{"QuorumtaNodeDown"}},
	"disk-full":          {alerts: []string{"QuorumtaDiskFull", "QuorumtaDiskNearlyFull", "QuorumtaDiskFills", "QuorumtaReplicaBehind"}},
	"disk-slow":          {alerts: []string{"QuorumtaDiskSlower", "QuorumtaDiskSlow", "QuorumtaDiskHung", "QuorumtaReplicaBehind"}},
	"disk-hangs":         {alerts: []string{"QuorumtaDiskHung", "QuorumtaDiskSlow", "QuorumtaDiskSlower", "QuorumtaNodeDown"}},
	smarthostOutageFault: {alerts: []string{"QuorumtaNextHostAway"}},
	// A restore or recovery records a gap in the audit log. The round may end before the alert fires.
	"restored": {tolerated: []string{"QuorumtaAuditRecordsLost"}},
	"recovered": {
		alerts:    []string{"QuorumtaNodeDown", "QuorumtaShardWithoutLeader", "QuorumtaUnsettled"},
		tolerated: []string{"QuorumtaAuditRecordsLost"},
		noQuorum:  true,
	},
}

// monthSequence returns the faults of the month scenario: the upgrade first, the disaster recoveries last, and
// the rest shuffled by the seed.
func (o Options) monthSequence() []fault {
	names := []string{
		"member-joins", "kill-leader", "member-replaced", "member-moves", "rolling-restart", "ca-exchanged", "config-pushed",
		"backed-up", "disk-full", "disk-slow", "disk-hangs", smarthostOutageFault,
	}
	rand.New(rand.NewPCG(o.Seed, 0)).Shuffle(len(names), func(i, k int) { names[i], names[k] = names[k], names[i] })
	all := append(allFaults(), fault{
		name: smarthostOutageFault, description: "the smarthost refuses connections for a long time; new mail must reach it within five seconds of its recovery",
		inject: func(ctx context.Context, r *round) error { return r.nextHopOutage(ctx, r.o.SmarthostOutage) },
	})
	var sequence []fault
	for _, name := range slices.Concat([]string{"upgraded"}, names, []string{"restored", "recovered"}) {
		f := all[slices.IndexFunc(all, func(f fault) bool { return f.name == name })]
		f.expect = expectations[name]
		sequence = append(sequence, f)
	}
	return sequence
}

// messageSize returns the message size in bytes, or 0 for the default. The month scenario uses small messages
// because all replicas of a long queue share one disk.
func (o Options) messageSize() int {
	if o.Month {
		return 2000
	}
	return 0
}

// unmet returns a description of each expectation that the result violates.
func (e expectation) unmet(r Result) (unmet []string) {
	if r.Problem != "" {
		return nil // the logs were not read
	}
	for _, name := range r.Alerts {
		if !slices.Contains(e.alerts, name) && !slices.Contains(e.tolerated, name) {
			unmet = append(unmet, "unexpected alert: "+name)
		}
	}
	if len(e.alerts) > 0 && !slices.ContainsFunc(r.Alerts, func(name string) bool { return slices.Contains(e.alerts, name) }) {
		unmet = append(unmet, "none of the expected alerts fired: "+strings.Join(e.alerts, ", "))
	}
	if e.noQuorum {
		return unmet
	}
	if r.Transient > 0 {
		unmet = append(unmet, fmt.Sprintf("%d messages were rejected although the cluster had quorum", r.Transient))
	}
	for _, reply := range slices.Sorted(maps.Keys(r.Refusals)) {
		if !strings.Contains(reply, ": 421 ") { // a node that shuts down closes sessions with 421
			unmet = append(unmet, fmt.Sprintf("%d times %s", r.Refusals[reply], reply))
		}
	}
	return unmet
}

// alertLine matches the log line of a firing alert that includes a remedy, and captures the alert's name.
var alertLine = regexp.MustCompile(`"alarm: .*\balarm"?[=:]"?(Quorumta\w+)"?[ ,]"?do"?[=:]"[^"]`)

// newAlerts returns the sorted names of the alerts logged since the last call.
func (tb *testbed) newAlerts() ([]string, error) {
	names := map[string]bool{}
	for _, m := range slices.Concat(tb.formerMembers, tb.members) {
		read, err := readAlerts(m.LogFile, tb.logBytesRead[m.LogFile], names)
		if err != nil {
			return nil, err
		}
		tb.logBytesRead[m.LogFile] += read
	}
	return slices.Sorted(maps.Keys(names)), nil
}

// readAlerts adds to names the alerts logged after offset from, and returns the number of bytes in the
// complete lines read.
func readAlerts(path string, from int64, names map[string]bool) (read int64, err error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	if _, err := f.Seek(from, io.SeekStart); err != nil {
		return 0, err
	}
	for lines := bufio.NewReader(f); ; {
		line, err := lines.ReadString('\n')
		if errors.Is(err, io.EOF) {
			return read, nil
		}
		if err != nil {
			return read, err
		}
		read += int64(len(line))
		if !strings.Contains(line, "alarm: ") {
			continue
		}
		if m := alertLine.FindStringSubmatch(line); m != nil {
			names[m[1]] = true
		}
	}
}
