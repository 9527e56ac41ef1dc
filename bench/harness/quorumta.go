package harness

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"time"

	"quorumta/bench/measure"
)

// QuorumtaOptions configures a cluster under test.
type QuorumtaOptions struct {
	// Binary is the quorumta binary, and Nodes the cluster size.
	Binary string
	Nodes  int
	// Edit, if not nil, changes a node's generated configuration.
	Edit func(node string, config []byte) []byte
	// Env is added to the nodes' environment.
	Env []string
	// Hosts, Trust and Launch place nodes on separate hosts; see ClusterOptions. Trust defaults to LoopbackNetwork.
	Hosts  []string
	Trust  string
	Launch func(node string, cmd *exec.Cmd) error
	// Wrapper, if not nil, returns a wrapper command for a node, such as strace.
	Wrapper func(node string) []string
}

// QuorumtaKind returns the SubjectKind for a QuorumTA cluster.
func QuorumtaKind(name string, o QuorumtaOptions) SubjectKind {
	return SubjectKind{Name: name, Durability: fmt.Sprintf("synced on %d of %d", o.Nodes/2+1, o.Nodes),
		New: func(p SubjectEnv) (Subject, error) { return NewClusterSubject(p, o) }}
}

// ClusterSubject is a QuorumTA cluster that implements Subject.
type ClusterSubject struct {
	*Cluster
	o      QuorumtaOptions
	groups map[string]*measure.Group // by node
}

var _ ReplicatedSubject = (*ClusterSubject)(nil)

// startTimeout is how long a cluster may take to start.
const startTimeout = 2 * time.Minute

// NewClusterSubject generates the configurations. It does not start the nodes.
func NewClusterSubject(p SubjectEnv, o QuorumtaOptions) (*ClusterSubject, error) {
	c := &ClusterSubject{o: o, groups: map[string]*measure.Group{}}
	var err error
	c.Cluster, err = NewCluster(context.Background(), ClusterOptions{
		Binary: o.Binary, Dir: p.Dir, Nodes: o.Nodes, Smarthost: p.Hop, Edit: o.Edit, Env: o.Env,
		Hosts: o.Hosts, Trust: cmp.Or(o.Trust, LoopbackNetwork), Launch: c.launch,
	})
	return c, err
}

// launch starts a node's process in its accounting group.
func (c *ClusterSubject) launch(node string, cmd *exec.Cmd) error {
	g := c.groups[node]
	if g == nil {
		g = measure.NewGroup(node)
		c.groups[node] = g
	}
	if c.o.Wrapper != nil {
		under := c.o.Wrapper(node)
		path, err := exec.LookPath(under[0])
		if err != nil {
			return err
		}
		cmd.Args = append(under, append([]string{cmd.Path}, cmd.Args[1:]...)...)
		cmd.Path = path
	}
	g.Wrap(cmd)
	if c.o.Launch != nil {
		return c.o.Launch(node, cmd)
	}
	return cmd.Start()
}

// Start starts the nodes and waits until all are ready and shard leadership is balanced.
func (c *ClusterSubject) Start(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := c.Cluster.Start(ctx); err != nil {
		return err
	}
	return c.WaitBalanced(ctx)
}

// WaitBalanced waits until every shard has a leader and no node leads more than its share.
func (c *ClusterSubject) WaitBalanced(ctx context.Context) error {
	for !c.leadershipBalanced(ctx) {
		select {
		case <-time.After(QueryInterval):
		case <-ctx.Done():
			return fmt.Errorf("waiting for balanced leadership of all shards: %w", ctx.Err())
		}
	}
	return nil
}

// leadershipBalanced reports whether every shard has a leader and leadership is balanced.
func (c *ClusterSubject) leadershipBalanced(ctx context.Context) bool {
	var s ClusterStatus
	return c.Query(ctx, &s, "cluster", "status") == nil && s.IsLeadershipBalanced(len(c.Nodes))
}

// Stop kills all nodes.
func (c *ClusterSubject) Stop() error {
	c.Kill()
	var errs []error
	for _, g := range c.groups {
		errs = append(errs, g.Close())
	}
	clear(c.groups)
	return errors.Join(errs...)
}

// Addresses returns the nodes' SMTP addresses.
func (c *ClusterSubject) Addresses() []string { return c.SMTPAddresses() }

// Groups returns each node's accounting group, in node order.
func (c *ClusterSubject) Groups() []*measure.Group {
	var out []*measure.Group
	for _, n := range c.Nodes {
		if g := c.groups[n.Name]; g != nil {
			out = append(out, g)
		}
	}
	return out
}
