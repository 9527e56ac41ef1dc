package far

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os/exec"

	"quorumta/bench/netns"
	"quorumta/bench/subject"
)

// Site is a set of network namespaces, one for each node of a cluster.
type Site struct{ lab *netns.Lab }

// NewSite creates namespaces for the given number of nodes.
func NewSite(ctx context.Context, nodes int) (*Site, error) {
	if err := netns.Available(); err != nil {
		return nil, err
	}
	if err := netns.Sweep(); err != nil {
		return nil, fmt.Errorf("clean up after an earlier run: %w", err)
	}
	var names []string
	for i := range nodes {
		names = append(names, fmt.Sprintf("n%d", i+1))
	}
	lab, err := netns.New(ctx, names)
	return &Site{lab}, err
}

// Close removes the namespaces.
func (s *Site) Close() error { return s.lab.Close() }

// Hop returns a listen address for the next hop, with port 0.
func (s *Site) Hop() string { return netip.AddrPortFrom(s.lab.Gateway, 0).String() }

// hosts returns the IP addresses of the namespaces.
func (s *Site) hosts() []string {
	var all []string
	for _, h := range s.lab.Hosts {
		all = append(all, h.Address.String())
	}
	return all
}

// launch starts a node's process in its namespace.
func (s *Site) launch(node string, cmd *exec.Cmd) error {
	for _, h := range s.lab.Hosts {
		if h.Name == node {
			return h.Start(cmd)
		}
	}
	return fmt.Errorf("there is no host for %s", node)
}

// Kind returns a subject for a cluster on the site, with the given link properties between its nodes. Only one
// may run at a time.
func (s *Site) Kind(name string, lines netns.Shape, o subject.QuorumtaOptions) subject.Kind {
	o.Hosts, o.Trust, o.Launch = s.hosts(), s.lab.Network.String(), s.launch
	edit := o.Edit
	o.Edit = func(node string, config []byte) []byte {
		config = bytes.Replace(config, []byte("per_client: 50,"), []byte("per_client: 4000,"), 1)
		if edit != nil {
			config = edit(node, config)
		}
		return config
	}
	return subject.Kind{Name: name, Durable: fmt.Sprintf("synced on %d of %d", o.Nodes/2+1, o.Nodes),
		New: func(p subject.Place) (subject.Subject, error) {
			c, err := subject.NewCluster(p, o)
			return &cluster{Cluster: c, site: s, shape: lines}, err
		}}
}

// cluster is a subject.Cluster with shaped links between its nodes.
type cluster struct {
	*subject.Cluster
	site    *Site
	shape   netns.Shape
	unshape func() error // unshape removes the shaping; nil while there is none
}

// Start implements subject.Subject. It shapes the links before starting the nodes.
func (c *cluster) Start(ctx context.Context) (err error) {
	if c.unshape, err = c.site.lab.Shape(ctx, c.shape); err != nil {
		return err
	}
	return c.Cluster.Start(ctx)
}

// Stop implements subject.Subject.
func (c *cluster) Stop() error {
	err := c.Cluster.Stop()
	if c.unshape != nil {
		err = errors.Join(err, c.unshape())
		c.unshape = nil
	}
	return err
}

// Addresses implements subject.Subject. Clients use only the first node.
func (c *cluster) Addresses() []string { return c.Cluster.Addresses()[:1] }
