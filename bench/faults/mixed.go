package faults

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/measure"
	"quorumta/bench/sink"
)

// This file has the mixed cluster, which is in the middle of a rolling upgrade. Its mail carries values that one
// version stores and the other may have to deliver, and the next hop checks that they arrive.

const (
	// aliasAddress is the address to which half of the load is sent.
	aliasAddress = "r0@alias.example"
	// The policy adds these headers at the RCPT and content stages.
	rcptHeader    = "X-Bench-Rcpt: added"
	contentHeader = "X-Bench-Content: added"
)

// domains returns the load's recipient domains, or nil for the default.
func (o Options) domains() []string {
	if !o.Mixed {
		return nil
	}
	return []string{"sink.example", "alias.example"}
}

// aliasMembers returns the addresses for which aliasAddress stands.
func (o Options) aliasMembers() []string {
	if o.hop == lmtpHop { // the sink sends one reply per message
		return []string{"first@sink.example"}
	}
	return []string{"first@sink.example", "second@sink.example"}
}

// expandAlias returns the addresses that the next hop must see for a message's recipients.
func (o Options) expandAlias(recipients []string) []string {
	if slices.Equal(recipients, []string{aliasAddress}) {
		return o.aliasMembers()
	}
	return recipients
}

// addMixedFeatures adds the fallback queue, the headers and the alias to a configuration, unless a joining node has
// inherited them.
func (tb *testbed) addMixedFeatures(config []byte) []byte {
	if bytes.Contains(config, []byte(aliasAddress)) {
		return config
	}
	config = bytes.Replace(config, []byte("{name: mx,"), []byte("{name: mx, fallback_queue: trusted,"), 1)
	config = bytes.ReplaceAll(config, []byte("do: accept}"), fmt.Appendf(nil, "headers_add: [%q], do: accept}", rcptHeader))
	config = harness.AddSettings(config, fmt.Sprintf("policy.content: [{name: mark, headers_add: [%q]}]", contentHeader))
	members := strings.Join(tb.o.aliasMembers(), ", ")
	return harness.PrependRouter(config, fmt.Sprintf("{name: alias, if: 'rcpt.address == %q', redirect: {data: '%q'}}", aliasAddress, members))
}

// runsNewBinary reports whether a member of a mixed cluster is one of the upgraded ones. Versions alternate with the
// number in the name.
func (tb *testbed) runsNewBinary(m *member) bool {
	number, _ := strconv.ParseUint(strings.TrimPrefix(m.name, "n"), 10, 64) // the testbed chose the name
	return tb.o.Mixed && !tb.o.upgrades && (number+tb.o.Seed)%2 == 0
}

// assignBinary makes an upgraded member of a mixed cluster run the new binary from its next start.
func (tb *testbed) assignBinary(m *member) {
	if tb.runsNewBinary(m) {
		m.SetBinary(tb.o.Binary)
	}
}

// mixVersions upgrades every second member of a cluster that the older binary has created, if Options.Mixed is set.
func (tb *testbed) mixVersions(ctx context.Context) error {
	for _, m := range tb.members {
		if !tb.runsNewBinary(m) {
			continue
		}
		tb.assignBinary(m)
		if err := m.restart(ctx); err != nil {
			return err
		}
	}
	return nil
}

// spreadLeadership makes both versions of a mixed cluster lead a shard.
func (tb *testbed) spreadLeadership(ctx context.Context) error {
	if !tb.o.Mixed || tb.o.upgrades {
		return nil
	}
	return harness.WaitFor(ctx, "both versions to lead a shard", harness.QueryInterval, func() (bool, error) {
		var s harness.ClusterStatus
		if tb.trial.Cluster.Query(ctx, &s, "cluster", "status") != nil || len(s.Shards) == 0 {
			return false, nil // retry
		}
		leads := map[bool]bool{} // by runsNewBinary
		for _, shard := range s.Shards {
			if m := tb.member(shard.Leader); m != nil {
				leads[tb.runsNewBinary(m)] = true
			}
		}
		for _, m := range tb.members {
			if !leads[tb.runsNewBinary(m)] {
				_, _ = m.Command(ctx, "cluster", "transfer", fmt.Sprint(s.Shards[0].ID), m.Name) // the next poll shows the result
				break
			}
		}
		return len(leads) == 2, nil
	})
}

// waitHandedOver waits until the fallback queues of a mixed cluster are empty.
func (tb *testbed) waitHandedOver(ctx context.Context) error {
	if !tb.o.Mixed {
		return nil
	}
	for _, m := range tb.members {
		err := harness.WaitFor(ctx, "an empty fallback queue on "+m.Name, statusInterval, func() (bool, error) {
			metrics, err := measure.ReadMetrics(ctx, m.Metrics)
			count, reported := metrics["quorumta_queue_fallback_messages"]
			return err == nil && reported && count == 0, nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// judgeMixed adds the unmet expectations of a mixed cluster to result, and notes the use of the fallback queues.
func (r *round) judgeMixed(f fault, result *Result) error {
	result.Unmet = r.inspector.takeFindings()
	for _, address := range r.entrances {
		if !slices.ContainsFunc(r.records, func(rec load.Record) bool { return rec.Class == load.Acknowledged && rec.Target == address }) {
			result.Unmet = append(result.Unmet, "no mail entered through "+address)
		}
	}
	var uses []string
	for _, m := range r.members {
		total, err := m.CountInLog("stored in the fallback queue")
		if err != nil {
			return err
		}
		if stored := total - r.fallbackCounts[m.LogFile]; stored > 0 {
			uses = append(uses, fmt.Sprintf("%d on %s", stored, m.Name))
		}
		r.fallbackCounts[m.LogFile] = total
	}
	if len(uses) > 0 {
		r.note = strings.TrimPrefix(r.note+"; messages in fallback queues: "+strings.Join(uses, ", "), "; ")
	} else if f.losesQuorum {
		result.Unmet = append(result.Unmet, "no fallback queue took mail")
	}
	return nil
}

// inspector collects the values that the next hop misses in the mail of a mixed cluster. The verdict covers the
// alias, because the records list its members. The zero value is ready, and is safe for concurrent use.
type inspector struct {
	mu       sync.Mutex // guards all below
	faulty   int        // transactions that lacked a value
	examples []string
}

// maxInspectorExamples limits the transactions that a round describes.
const maxInspectorExamples = 3

// inspect checks one transaction.
func (in *inspector) inspect(t sink.Transaction) {
	missing := missingValues(t)
	if t.ID == "" || len(missing) == 0 {
		return
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	in.faulty++
	if len(in.examples) < maxInspectorExamples {
		in.examples = append(in.examples, fmt.Sprintf("%s from %s lacks %s", t.ID, t.Helo, strings.Join(missing, ", ")))
	}
}

// takeFindings describes the faulty transactions since the last call. It returns nil if there were none.
func (in *inspector) takeFindings() []string {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.faulty == 0 {
		return nil
	}
	findings := append([]string{fmt.Sprintf("%d transactions lacked a header or parameter", in.faulty)}, in.examples...)
	in.faulty = 0
	in.examples = nil
	return findings
}

// missingValues returns the added headers and DSN parameters that a transaction lacks.
func missingValues(t sink.Transaction) (missing []string) {
	check := func(got, want []string) {
		for _, value := range want {
			if !slices.Contains(got, value) {
				missing = append(missing, value)
			}
		}
	}
	check(strings.Split(t.Header, "\r\n"), []string{rcptHeader, contentHeader})
	mail, rcpt := load.DSNParameters(t.ID)
	check(strings.Fields(t.Mail), strings.Fields(mail))
	for _, argument := range t.Rcpts {
		check(strings.Fields(argument), strings.Fields(rcpt))
	}
	return missing
}
