package faults

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/sink"
)

// This file has the faults of a node that keeps running and leading, but cannot deliver.

// oneNodeFaults returns the definitions of those faults.
func oneNodeFaults() []fault {
	onLeader := func(b breakage) func(context.Context, *round) error {
		return func(ctx context.Context, r *round) error {
			v, err := r.pickLeader(ctx)
			if err != nil {
				return err
			}
			return r.breakNode(ctx, v, b)
		}
	}
	byMX := func(*Options) {}
	smarthost := func(o *Options) { o.smarthost = true }
	return []fault{
		{
			name: "node-firewalled", description: "a firewall resets one leader's connections to the next hop",
			needs: needsNamespaces, prepare: byMX, inject: onLeader(firewall("-p tcp --dport 25 -j REJECT --reject-with tcp-reset")),
		},
		{
			name: "node-blackholed", description: "a firewall drops one leader's packets to the next hop",
			needs: needsNamespaces, prepare: byMX, inject: onLeader(firewall("-p tcp --dport 25 -j DROP")),
		},
		{
			name: "node-resolver-down", description: "one leader cannot reach its DNS resolver",
			needs: needsNamespaces, prepare: byMX, inject: onLeader(firewall("-p udp --dport 53 -j REJECT")),
		},
		{
			name: "node-nxdomain", description: "the resolver tells one leader that no domain exists",
			needs: needsNamespaces, prepare: byMX, inject: onLeader(denyDomains),
		},
		{
			name: "node-lookup-fails", description: "one leader cannot read a file that a router looks up",
			prepare: func(o *Options) { o.forwardFile = true }, inject: onLeader(removeForwardFile),
		},
		{
			name: "node-ca-bundle", description: "one leader's CA bundle lacks the issuer of the next hop's certificate",
			needs: needsNamespaces, prepare: func(o *Options) { o.hop = verifiedHop }, inject: onLeader(replaceBundle),
		},
		{
			name: "node-lmtp-down", description: "the LMTP server on one leader's machine stops",
			prepare: func(o *Options) { o.hop = lmtpHop }, inject: onLeader(stopLMTPServer),
		},
		{name: "node-refused", description: "the smarthost refuses to relay for one leader", prepare: smarthost, inject: onLeader(refuseToRelay)},
		{name: "node-refused-witness", description: "the smarthost refuses one leader in a cluster with two full nodes and a witness",
			inject: refusedWithWitness, prepare: func(o *Options) {
				o.smarthost = true
				o.Nodes = 2
			}},
		{
			name: "node-refused-upgrade", description: "the smarthost refuses one leader while another node still runs an older binary (--old)",
			prepare: smarthost, inject: refusedDuringUpgrade, oldBinary: true,
		},
	}
}

// breakage breaks a node, and returns the function that repairs it.
type breakage func(ctx context.Context, r *round, v *member) (repair func() error, err error)

// firewall returns a breakage that applies an iptables rule to the node's outbound packets.
func firewall(rule string) breakage {
	return func(ctx context.Context, r *round, v *member) (func() error, error) {
		return func() error { return r.lab.Heal(ctx) }, v.host.FilterOutbound(ctx, rule)
	}
}

// denyDomains makes the resolver answer the node with NXDOMAIN.
func denyDomains(_ context.Context, r *round, v *member) (func() error, error) {
	allow := r.resolver.Deny(v.host.Address)
	return func() error {
		allow()
		return nil
	}, nil
}

// forwardFileOf returns the path of a node's forwarding file.
func (tb *testbed) forwardFileOf(node string) string { return filepath.Join(tb.dir, node+".forward") }

// writeForwardFile creates a node's forwarding file, if the testbed has them. It leaves all mail to the next router.
func (tb *testbed) writeForwardFile(node string) error {
	if !tb.o.forwardFile {
		return nil
	}
	return os.WriteFile(tb.forwardFileOf(node), []byte(":unknown:\n"), 0o644)
}

// removeForwardFile deletes the node's forwarding file.
func removeForwardFile(_ context.Context, r *round, v *member) (func() error, error) {
	return func() error { return r.writeForwardFile(v.Name) }, os.Remove(r.forwardFileOf(v.Name))
}

// refuseToRelay removes the node from the smarthost's allow list.
func refuseToRelay(_ context.Context, r *round, v *member) (func() error, error) {
	allowing := r.trial.Sink.Mode()
	refusing := allowing
	refusing.Deny = v.Name
	return func() error { return r.setSinkMode(allowing) }, r.setSinkMode(refusing)
}

// refusedWithWitness adds a witness to two nodes, and then lets the smarthost refuse one of those.
func refusedWithWitness(ctx context.Context, r *round) error {
	witness, err := r.startNewMember(ctx, "n3", "--witness")
	if err != nil {
		return err
	}
	// A witness accepts no mail, so the round must not wait for it to be ready.
	r.members = slices.DeleteFunc(r.members, func(m *member) bool { return m == witness })
	r.formerMembers = append(r.formerMembers, witness)
	if err := r.waitVoter(ctx, witness.Name); err != nil {
		return err
	}
	v, err := r.pickLeader(ctx)
	if err != nil {
		return err
	}
	return r.breakNode(ctx, v, refuseToRelay)
}

// refusedDuringUpgrade upgrades all nodes except the second, which the first would ask before the others. It lets the
// smarthost refuse the first, and then completes the upgrade.
func refusedDuringUpgrade(ctx context.Context, r *round) error {
	for _, m := range slices.Concat(r.members[:1], r.members[2:]) {
		m.SetBinary(r.o.Binary)
		if err := m.restart(ctx); err != nil {
			return err
		}
	}
	if err := r.trial.WaitBalanced(ctx); err != nil {
		return err
	}
	if err := r.breakNode(ctx, r.members[0], refuseToRelay); err != nil {
		return err
	}
	return upgrade(ctx, r)
}

// breakNode applies a breakage until other nodes have taken over, and have then delivered all mail that the victim's
// shards accept during the hold time.
func (r *round) breakNode(ctx context.Context, v *member, b breakage) (err error) {
	r.victimNames = append(r.victimNames, v.Name)
	failure, err := newNodeFailure(ctx, r.trial, v.Node)
	if err != nil {
		return err
	}
	broken := time.Now()
	repair, err := b(ctx, r, v)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, repair()) }()
	var first time.Time
	err = harness.WaitFor(ctx, "another node to deliver for "+v.Name, harness.QueryInterval, func() (bool, error) {
		first, _ = r.deliveredByOthers(failure, broken, time.Now())
		return !first.IsZero(), nil
	})
	if err != nil {
		return err
	}
	r.delegatedAfter = first.Sub(broken)
	r.note = fmt.Sprintf("another node delivered after %.1f s", r.delegatedAfter.Seconds())
	from := time.Now()
	if err := r.waitFaultDuration(ctx); err != nil {
		return err
	}
	until := time.Now()
	err = harness.WaitFor(ctx, "the mail of "+v.Name+" to arrive before its repair", harness.QueryInterval, func() (bool, error) {
		_, missing := r.deliveredByOthers(failure, from, until)
		return missing == 0, nil
	})
	if err != nil {
		return err
	}
	if n, err := v.CountInLog("another node takes over"); n == 0 {
		return errors.Join(err, fmt.Errorf("%s has delegated nothing, so its shards must have moved", v.Name))
	}
	return nil
}

// deliveredByOthers examines the messages that the victim's shards accepted in a period. It returns when another node
// first delivered one, or the zero time, and how many have not arrived.
func (r *round) deliveredByOthers(failure nodeFailure, from, until time.Time) (first time.Time, missing int) {
	awaited := map[string]bool{}
	r.mu.Lock()
	for _, rec := range r.records {
		if rec.Class == load.Acknowledged && rec.At.After(from) && rec.At.Before(until) && failure.Affects(rec.QueueID) {
			awaited[rec.ID] = true
		}
	}
	r.mu.Unlock()
	_ = r.trial.Sink.Each(func(s sink.Arrival) error {
		byOther := awaited[s.ID] && !strings.HasPrefix(s.Helo, failure.Victims[0].Name+".")
		if byOther && (first.IsZero() || s.First.Before(first)) {
			first = s.First
		}
		delete(awaited, s.ID)
		return nil
	})
	return first, len(awaited)
}
