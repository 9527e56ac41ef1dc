package fairness

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/sink"
	"quorumta/bench/throughput"
)

// siteRule returns the configuration that limits the destination's connections.
func siteRule(connections int) []byte {
	return fmt.Appendf(nil, "\nsites: [{name: shared, connections: %d}]\n", connections)
}

// measureCluster fills a cluster once, and measures it with each connection limit and then through a failover.
func (c *Command) measureCluster(ctx context.Context) (all []sharingResult, err error) {
	dir, err := os.MkdirTemp("", "fairness-")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	limit := c.limits()[0]
	t, err := harness.StartTrial(ctx, harness.TrialOptions{
		Binary: c.Binary, Dir: dir, Nodes: c.Nodes, Trust: harness.LoopbackNetwork, Sink: sink.Mode{Delay: sink.Duration(c.Delay)},
		Edit: func(_ string, config []byte) []byte { return append(config, siteRule(limit)...) },
	})
	if err != nil {
		return nil, err
	}
	defer t.Close()
	r := &sharedRelay{ApplicationFlags: &c.ApplicationFlags, targets: t.Cluster.SMTPAddresses(), sink: t.Sink}
	if err := r.fill(ctx); err != nil {
		return nil, err
	}
	for _, connections := range c.limits() {
		if err := applyLimit(ctx, t, limit, connections); err != nil {
			return all, err
		}
		limit = connections
		s, err := r.settleAndMeasure(ctx, "quorumta", limit)
		if err != nil {
			return all, err
		}
		all = append(all, s)
	}
	if c.Nodes < 3 {
		return all, nil
	}
	victim, err := t.BusiestNode(ctx)
	if err != nil {
		return all, err
	}
	defer time.AfterFunc(c.Duration/3, victim.Kill).Stop()
	s, err := r.measure(ctx, "quorumta, a node killed", limit)
	if err != nil {
		return all, err
	}
	return append(all, s), nil
}

// applyLimit changes the connection limit on all nodes.
func applyLimit(ctx context.Context, t *harness.Trial, from, to int) error {
	n := t.Cluster.Nodes[0]
	config, err := os.ReadFile(n.Config)
	if err != nil {
		return err
	}
	if err := os.WriteFile(n.Config, bytes.Replace(config, siteRule(from), siteRule(to), 1), 0o600); err != nil {
		return err
	}
	_, err = n.Command(ctx, "apply", "--force")
	return err
}

// settleTime is how long a relay gets to apply a limit and open its connections.
const settleTime = 3 * time.Second

// settleAndMeasure is like measure, after some mail of the first application has brought a new limit into effect.
func (r *sharedRelay) settleAndMeasure(ctx context.Context, name string, connections int) (sharingResult, error) {
	nodes := len(r.targets)
	sent, err := r.send(ctx, load.Options{Sessions: nodes, Rate: float64(10 * nodes), Duration: settleTime, Dial: clientAt(bulkClient)})
	if err != nil {
		return sharingResult{}, err
	}
	r.accepted += int64(len(sent))
	return r.measure(ctx, name, connections)
}

// measurePostfix measures one Postfix instance with the last connection limit.
func (c *Command) measurePostfix(ctx context.Context) (s sharingResult, err error) {
	installRoot, err := throughput.InstallDir(c.InstallDir)
	if err != nil {
		return s, err
	}
	kind, err := throughput.InstallPeer(ctx, installRoot, "postfix")
	if err != nil {
		return s, err
	}
	hop, err := sink.Listen(sink.Options{Listen: "127.0.0.1:0", Mode: sink.Mode{Delay: sink.Duration(c.Delay)}})
	if err != nil {
		return s, err
	}
	sinkCtx, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() { _ = hop.Run(sinkCtx) })
	limits := c.limits()
	connections := limits[len(limits)-1]
	postfix, remove, err := withConcurrency(kind, connections).Create("", hop.Address())
	if err != nil {
		return s, err
	}
	defer remove()
	defer func() { err = errors.Join(err, postfix.Stop()) }()
	if err := postfix.Start(ctx); err != nil {
		return s, err
	}
	r := &sharedRelay{ApplicationFlags: &c.ApplicationFlags, targets: postfix.Addresses(), sink: hop}
	if err := r.fill(ctx); err != nil {
		return s, err
	}
	s, err = r.settleAndMeasure(ctx, "postfix", connections)
	s.isReference = true
	return s, err
}

// withConcurrency returns a kind of Postfix that opens at most the given number of connections to a destination.
func withConcurrency(postfix harness.SubjectKind, connections int) harness.SubjectKind {
	create := postfix.New
	postfix.New = func(p harness.SubjectEnv) (harness.Subject, error) {
		s, err := create(p)
		if err != nil {
			return nil, err
		}
		path := filepath.Join(p.Dir, "etc", "main.cf")
		config, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		// The last setting of a parameter counts.
		config = fmt.Appendf(config, "smtp_destination_concurrency_limit = %d\ninitial_destination_concurrency = %[1]d\n", connections)
		return s, os.WriteFile(path, config, 0o644)
	}
	return postfix
}
