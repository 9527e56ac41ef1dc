package faults

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os/exec"

	"quorumta/bench/harness"
	"quorumta/bench/inject"
)

// WAN is a set of network namespaces, one for each node of a cluster.
type WAN struct{ lab *inject.Lab }

// NewWAN creates namespaces for the given number of nodes.
func NewWAN(ctx context.Context, nodes int) (*WAN, error) {
	if err := inject.NamespacesAvailable(); err != nil {
		return nil, err
	}
	if err := inject.SweepLabs(); err != nil {
		return nil, fmt.Errorf("clean up after an earlier run: %w", err)
	}
	var names []string
	for i := range nodes {
		names = append(names, fmt.Sprintf("n%d", i+1))
	}
	lab, err := inject.NewLab(ctx, names)
	return &WAN{lab}, err
}

// Close removes the namespaces.
func (s *WAN) Close() error { return s.lab.Close() }

// HopAddress returns a listen address for the next hop, with port 0.
func (s *WAN) HopAddress() string { return netip.AddrPortFrom(s.lab.Gateway, 0).String() }

// hosts returns the IP addresses of the namespaces.
func (s *WAN) hosts() []string {
	var all []string
	for _, h := range s.lab.Hosts {
		all = append(all, h.Address.String())
	}
	return all
}

// launch starts a node's process in its namespace.
func (s *WAN) launch(node string, cmd *exec.Cmd) error {
	for _, h := range s.lab.Hosts {
		if h.Name == node {
			return h.Start(cmd)
		}
	}
	return fmt.Errorf("there is no host for %s", node)
}

// Kind returns a subject for a cluster on the site, with the given link properties between its nodes. Only one
// may run at a time.
func (s *WAN) Kind(name string, shape inject.LinkShape, o harness.QuorumtaOptions) harness.SubjectKind {
	o.Hosts = s.hosts()
	o.Trust = s.lab.Network.String()
	o.Launch = s.launch
	edit := o.Edit
	o.Edit = func(node string, config []byte) []byte {
		config = bytes.Replace(config, []byte("per_client: 50,"), []byte("per_client: 4000,"), 1)
		if edit != nil {
			config = edit(node, config)
		}
		return config
	}
	return harness.SubjectKind{Name: name, Durability: fmt.Sprintf("synced on %d of %d", o.Nodes/2+1, o.Nodes),
		New: func(p harness.SubjectEnv) (harness.Subject, error) {
			c, err := harness.NewClusterSubject(p, o)
			return &wanCluster{ClusterSubject: c, wan: s, shape: shape}, err
		}}
}

// wanCluster is a harness.ClusterSubject with shaped links between its nodes.
type wanCluster struct {
	*harness.ClusterSubject
	wan     *WAN
	shape   inject.LinkShape
	unshape func() error // unshape removes the shaping; nil while there is none
}

// Start implements harness.Subject. It shapes the links before starting the nodes.
func (c *wanCluster) Start(ctx context.Context) (err error) {
	c.unshape, err = c.wan.lab.Shape(ctx, c.shape)
	if err != nil {
		return err
	}
	return c.ClusterSubject.Start(ctx)
}

// Stop implements harness.Subject.
func (c *wanCluster) Stop() error {
	err := c.ClusterSubject.Stop()
	if c.unshape != nil {
		err = errors.Join(err, c.unshape())
		c.unshape = nil
	}
	return err
}

// Addresses implements harness.Subject. Clients use only the first node.
func (c *wanCluster) Addresses() []string { return c.ClusterSubject.Addresses()[:1] }
