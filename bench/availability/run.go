package availability

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/inject"
	"quorumta/bench/measure"
	"quorumta/bench/sink"
)

const (
	// waitTimeout limits the start or the exit of a program.
	waitTimeout = time.Minute
	// firstFloatingHost is the last byte of the first floating address.
	firstFloatingHost = 100
)

// Options configures a comparison. Every field is required.
type Options struct {
	Binary string
	// Keepalived is the directory with the shipped keepalived files.
	Keepalived string
	// Dir receives the disks and logs. All users must be able to enter it.
	Dir string
	// Fallback enables the cluster's fallback queue for the client.
	Fallback bool
	// Outage is the time from a failure to its repair.
	Outage time.Duration
	// Settle is the time after the last submission at which missing mail counts as lost.
	Settle time.Duration
}

// Available returns an error if the comparison cannot run on this machine.
func Available() error {
	for _, program := range []string{"keepalived", "postfix", "curl"} {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("%[1]s not found; run apt-get install %[1]s", program)
		}
	}
	return errors.Join(inject.NamespacesAvailable(), inject.DisksAvailable())
}

// Events returns the names of all events.
func Events() (names []string) {
	for _, e := range events {
		names = append(names, e.name)
	}
	return names
}

// Run puts both relays through the named event.
func Run(ctx context.Context, o Options, name string) (_ Result, err error) {
	i := slices.Index(Events(), name)
	if i < 0 {
		return Result{}, fmt.Errorf("unknown event %q; choose from %v", name, Events())
	}
	e := events[i]
	lab, err := inject.NewLab(ctx, []string{"client"})
	if err != nil {
		return Result{}, err
	}
	ctx, cancel := context.WithCancel(ctx)
	tb := &testbed{o: o, dir: filepath.Join(o.Dir, name), lab: lab}
	defer func() {
		cancel()
		err = errors.Join(err, tb.close())
	}()
	if err := expireARPEntries(lab.Hosts[0]); err != nil { // the client of both relays
		return Result{}, err
	}
	cluster, err := tb.addRelay(ctx, startCluster, "n1", "n2", "n3")
	if err != nil {
		return Result{}, err
	}
	pair, err := tb.addRelay(ctx, startPostfix, "p1", "p2")
	if err != nil {
		return Result{}, err
	}
	if err := concurrently(tb.relays, func(r *relay) error { return r.start(ctx, e) }); err != nil {
		return Result{}, err
	}
	if err := concurrently(tb.relays, func(r *relay) error { return r.measure(ctx, e) }); err != nil {
		return Result{}, err
	}
	load, err := strconv.ParseFloat(measure.ThisHost().Load, 64)
	return Result{Event: e.name, Description: e.description, Load: load, Cluster: cluster.tally, Postfix: pair.tally}, err
}

// testbed owns the network, the machines and the next hops of one event.
type testbed struct {
	o      Options
	dir    string
	lab    *inject.Lab
	relays []*relay
	hops   sync.WaitGroup
}

// addRelay creates the named machines, and a next hop that runs until ctx ends.
func (tb *testbed) addRelay(ctx context.Context, startServers func(context.Context, *relay) error, names ...string) (*relay, error) {
	hop, err := sink.Listen(sink.Options{Listen: netip.AddrPortFrom(tb.lab.Gateway, 0).String()})
	if err != nil {
		return nil, err
	}
	tb.hops.Go(func() { _ = hop.Run(ctx) })
	floating := tb.lab.Gateway.As4()
	floating[3] = byte(firstFloatingHost + len(tb.relays))
	r := &relay{o: tb.o, dir: tb.dir, startServers: startServers, client: tb.lab.Hosts[0], hop: hop}
	tb.relays = append(tb.relays, r)
	for _, name := range names {
		m, err := newMachine(ctx, tb.lab, filepath.Join(tb.dir, name), netip.AddrFrom4(floating))
		if err != nil {
			return nil, err
		}
		r.machines = append(r.machines, m)
	}
	return r, nil
}

// close removes everything but the logs. The context of addRelay must have ended.
func (tb *testbed) close() error {
	tb.hops.Wait()
	err := concurrently(tb.relays, func(r *relay) error { return concurrently(r.machines, (*machine).close) })
	return errors.Join(err, tb.lab.Close())
}

// concurrently calls f for all items at once, and joins the errors.
func concurrently[T any](items []T, f func(T) error) error {
	errs := make([]error, len(items))
	var calls sync.WaitGroup
	for i, item := range items {
		calls.Go(func() { errs[i] = f(item) })
	}
	calls.Wait()
	return errors.Join(errs...)
}

// await polls a condition for up to waitTimeout.
func await(ctx context.Context, description string, done func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	return harness.WaitFor(ctx, description, 200*time.Millisecond, func() (bool, error) { return done(), nil })
}
