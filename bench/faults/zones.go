package faults

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"sync"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/inject"
	"quorumta/bench/load"
	"quorumta/bench/sink"
	"quorumta/internal/timeutil"
)

// zoneOptions describes a scenario on a cluster of three zones with one node each. Clients use the first two; the
// third provides a vote.
type zoneOptions struct {
	// Binary is the quorumta binary. Dir receives configurations, data and logs.
	Binary, Dir string
	// Config holds settings for all nodes, in the syntax of harness.AddSettings. Node holds additional settings
	// by node name.
	Config []string
	Node   map[string][]string
	// Links describes the links between all nodes.
	Links inject.LinkShape
	// Inject injects a fault into the first zone. If it is nil, only Links applies.
	Inject func(z *zoneCluster) (heal func(context.Context) error, err error)
	// ClientsPerZone gives each zone its own clients, which use no other zone.
	ClientsPerZone bool
	// Witness makes the third node a witness.
	Witness bool
	// Rate is the load in messages per second; 0 means the fraction Share of the maximum. Size is the message
	// size in bytes, and Clients the number of concurrent sessions.
	Rate, Share   float64
	Size, Clients int
	// Duration is the duration of the fault. The load also runs before and after it.
	Duration time.Duration
	Logf     func(string)
}

const (
	// steadyDuration is how long the load runs before and after the fault.
	steadyDuration = 15 * time.Second
	// probeDuration is how long the maximum rate is measured.
	probeDuration = 10 * time.Second
	// Timeouts for starting the cluster, draining the queue and the final queries.
	zoneStartTimeout = 2 * time.Minute
	drainTimeout     = 5 * time.Minute
	zoneQueryTimeout = 5 * time.Minute
)

// zoneCluster is a running cluster.
type zoneCluster struct {
	wan     *WAN
	trial   *harness.Trial
	unshape func() error // unshape removes the link shaping
}

// runZoneScenario starts a three-zone cluster, runs the scenario and returns its report.
func runZoneScenario(ctx context.Context, o zoneOptions) (r zoneReport, err error) {
	wan, err := NewWAN(ctx, 3)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, wan.Close()) }()
	names, err := inject.StartDNSServer(netip.AddrPortFrom(wan.lab.Gateway, 53).String(), wan.lab.Gateway)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, names.Close()) }()
	shorten, err := wan.lab.Shape(ctx, o.Links)
	if err != nil {
		return r, err
	}
	z := &zoneCluster{wan: wan, unshape: sync.OnceValue(shorten)}
	defer func() { err = errors.Join(err, z.unshape()) }()
	starting, cancel := context.WithTimeout(ctx, zoneStartTimeout)
	defer cancel()
	to := harness.TrialOptions{Binary: o.Binary, Dir: filepath.Join(o.Dir, "cluster"), Nodes: 3, Launch: wan.launch,
		Hosts: wan.hosts(), Trust: wan.lab.Network.String(), SinkListen: netip.AddrPortFrom(wan.lab.Gateway, 25).String(),
		Sink: o.sinkMode(), Edit: func(node string, config []byte) []byte {
			for from, to := range map[string]string{"F 2h 15m": "F 2h 1s", ": 7d}": ": 7d, free_disk: 100MB}", "per_client: 50,": "per_client: 4000,"} {
				config = bytes.Replace(config, []byte(from), []byte(to), 1)
			}
			if o.Witness && node == wan.lab.Hosts[2].Name { // a joining node inherits the other settings
				return harness.AddSettings(config, o.Node[node]...)
			}
			config = harness.AddSettings(config, fmt.Sprintf("dns: {servers: [\"%s:53\"]}", wan.lab.Gateway))
			return harness.AddSettings(config, append(o.Node[node], o.Config...)...)
		}}
	if o.Witness {
		to.Nodes = 2
		to.Hosts = to.Hosts[:2]
	}
	z.trial, err = harness.StartTrial(starting, to)
	if err != nil {
		return r, err
	}
	defer z.trial.Close()
	if o.Witness {
		if err := z.joinWitness(starting); err != nil {
			return r, err
		}
	}
	return o.run(ctx, z)
}

// sinkMode returns the next hop's behavior: slow enough for deliveries to be in flight during a fault, or
// without delay if there is no fault.
func (o zoneOptions) sinkMode() sink.Mode {
	if o.Inject == nil {
		return sink.Mode{}
	}
	return sink.Mode{Delay: sink.Duration(100 * time.Millisecond)}
}

// run generates load, injects and heals the fault, and evaluates the results.
func (o zoneOptions) run(ctx context.Context, z *zoneCluster) (r zoneReport, err error) {
	if o.Rate == 0 {
		o.Rate, err = o.calibrateRate(ctx, z.trial)
		if err != nil {
			return r, err
		}
	}
	r.Rate = o.Rate
	w := watchElections(ctx, z.trial.Cluster.Nodes[1])
	defer w.stopPolling()
	loading, stop := context.WithCancel(ctx)
	defer stop()
	clients, err := o.startClients(loading, z.trial)
	if err != nil {
		return r, err
	}
	r.startedAt = time.Now()
	err = timeutil.SleepErr(ctx, steadyDuration)
	f := nodeFailure{}
	if err == nil && o.Inject != nil {
		f, err = newNodeFailure(ctx, z.trial, z.trial.Cluster.Nodes[0])
	}
	f.At = time.Now()
	r.injectedAt = f.At
	if err == nil {
		err = o.injectFault(ctx, z)
	}
	r.healedAt = time.Now()
	if err == nil && o.Inject != nil {
		err = z.waitCaughtUp(ctx)
	}
	r.equal = time.Now()
	if err == nil {
		err = timeutil.SleepErr(ctx, steadyDuration)
	}
	stop()
	r.ended = time.Now()
	groups := clients()
	if err != nil {
		return r, err
	}
	draining, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	if err := z.trial.WaitEmpty(draining); err != nil {
		return r, err
	}
	r.DrainSeconds = time.Since(r.ended).Seconds()
	transfers, err := readTransfers(z.trial.Cluster)
	if err != nil {
		return r, err
	}
	r.Elections = w.stopPolling().elections(r.injectedAt, r.healedAt, o.Inject != nil, z.trial.Cluster.Nodes[0].Name, transfers)
	stalls, err := readStalls(z.trial.Cluster)
	if err != nil {
		return r, err
	}
	attributeToStalls(r.Elections, stalls)
	r.computePhases(groups)
	r.FailoverSeconds = f.FailoverSeconds(z.trial.Sink, acknowledgedRecords(groups))
	if err := z.unshape(); err != nil { // the final queries need not be slow
		return r, err
	}
	return r, r.judge(ctx, z.trial)
}

// injectFault injects the fault, waits for o.For and heals it. Without a fault it only waits.
func (o zoneOptions) injectFault(ctx context.Context, z *zoneCluster) error {
	if o.Inject == nil {
		return timeutil.SleepErr(ctx, o.Duration)
	}
	heal, err := o.Inject(z)
	if err != nil {
		return err
	}
	o.Logf("the first zone is down")
	err = timeutil.SleepErr(ctx, o.Duration)
	err = errors.Join(err, heal(context.WithoutCancel(ctx)))
	o.Logf("the first zone is back")
	return err
}

// calibrateRate measures the maximum rate and returns the fraction o.Share of it.
func (o zoneOptions) calibrateRate(ctx context.Context, t *harness.Trial) (float64, error) {
	r, err := t.Load(ctx, load.Options{
		Targets: t.Cluster.SMTPAddresses()[:2], Sessions: o.Clients, Size: o.Size, Duration: probeDuration, ConnectTimeout: probeDuration,
	})
	if err != nil {
		return 0, err
	}
	o.Logf(fmt.Sprintf("maximum rate %.0f/s; offering %.0f/s", r.Rate, r.Rate*o.Share))
	draining, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	return r.Rate * o.Share, t.WaitEmpty(draining)
}

// startClients starts the load. The returned function waits for it to end.
func (o zoneOptions) startClients(ctx context.Context, t *harness.Trial) (wait func() []clientGroup, err error) {
	smtp := t.Cluster.SMTPAddresses()
	groups := []clientGroup{{Name: "both zones", targets: smtp[:2]}}
	if o.ClientsPerZone {
		groups = []clientGroup{{Name: "first zone", targets: smtp[:1]}, {Name: "second zone", targets: smtp[1:2]}}
	}
	ended := make(chan struct{}, len(groups))
	for i := range groups {
		g := &groups[i]
		l, err := t.NewLoad(load.Options{Targets: g.targets, Sessions: o.Clients / len(groups), Rate: o.Rate / float64(len(groups)), Size: o.Size,
			ConnectTimeout: 5 * time.Second, DotTimeout: time.Minute, OnRecord: func(r load.Record) { g.records = append(g.records, r) }})
		if err != nil {
			return nil, err
		}
		go func() {
			l.Run(ctx)
			ended <- struct{}{}
		}()
	}
	return func() []clientGroup {
		for range groups {
			<-ended
		}
		return groups
	}, nil
}

// Kill kills the first zone's node. heal restarts it.
func (z *zoneCluster) Kill() (heal func(context.Context) error, err error) {
	n := z.trial.Cluster.Nodes[0]
	n.Kill()
	return func(ctx context.Context) error {
		if err := n.Start(); err != nil {
			return err
		}
		return n.WaitReady(ctx)
	}, nil
}

// Partition partitions the first zone from the others, but not from its clients.
func (z *zoneCluster) Partition() (heal func(context.Context) error, err error) {
	lab := z.wan.lab
	return lab.Heal, lab.Partition(context.Background(), inject.PathsBetween(lab.Hosts[0], lab.Hosts[1:]...)...)
}
