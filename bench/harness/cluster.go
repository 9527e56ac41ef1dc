// Package harness runs relays as real processes for the benchmarks, and verifies what they deliver.
//
// A Cluster of QuorumTA nodes is controlled only from the outside, through the command line, ports and signals. A
// Trial runs one between a load generator and a sink. A Judge compares sent with delivered mail, to detect lost mail,
// delivery of refused mail, and duplicates that the relay did not report as in doubt.
package harness

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"time"
)

// LoopbackNetwork is the value of Options.Trust for benchmarks on loopback. Their clients could relay without it, but the
// listener would not repair their mail, as that of an installed node does.
const LoopbackNetwork = "127.0.0.0/8"

// ClusterOptions configures a cluster.
type ClusterOptions struct {
	// Binary is the quorumta binary.
	Binary string
	// Dir receives the configurations and data.
	Dir string
	// Nodes is the number of nodes.
	Nodes int
	// Hosts has one IP address per node. If it is nil, all nodes use loopback.
	Hosts []string
	// Trust is the network for "init --trust". It is required with Hosts.
	Trust string
	// Launch starts a node's process; nil means cmd.Start.
	Launch func(node string, cmd *exec.Cmd) error
	// Smarthost receives all mail, as host:port; "" means MX lookups.
	Smarthost string
	// CheckNextHops keeps the periodic checks of next hops. Their sessions would disturb counts at a next hop.
	CheckNextHops bool
	// LoadEdits removes cluster.managed_by, so that each node loads its own edits, as in a cluster that an earlier release
	// has created.
	LoadEdits bool
	// Edit, if not nil, changes a node's generated configuration before its first start.
	Edit func(node string, config []byte) []byte
	// Env is added to the processes' environment.
	Env []string
}

// Cluster is a set of nodes.
type Cluster struct {
	Nodes []*Node

	o       ClusterOptions
	ports   *portRange // nil unless the nodes use loopback
	created int        // nodes created so far, so that ports are never reused
}

// hostPort is the cluster port of nodes that have their own host.
const hostPort = 7900

// NewCluster generates a cluster's configuration with "quorumta init", reserving free ports on loopback. It does not
// start the nodes.
func NewCluster(ctx context.Context, o ClusterOptions) (*Cluster, error) {
	c, args, err := planCluster(o)
	if err != nil {
		return nil, err
	}
	if o.Trust != "" {
		args = append(args, "--trust", o.Trust)
	}
	if o.Smarthost != "" {
		args = append(args, "--smarthost", o.Smarthost)
	}
	if len(c.Nodes)%2 == 0 {
		args = append(args, "--force")
	}
	if out, err := exec.CommandContext(ctx, o.Binary, append([]string{"init", "--dir", o.Dir}, args...)...).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("init: %w: %s", err, out)
	}
	for _, n := range c.Nodes {
		if err := n.editConfig(o); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// RunningNodes returns the nodes that init generated under dir, for a cluster that another process runs. They
// support only commands and queries.
func RunningNodes(binary, dir string) (nodes []*Node, err error) {
	configs, err := filepath.Glob(filepath.Join(dir, "*", "quorumta.yaml"))
	for _, config := range configs {
		nodes = append(nodes, &Node{Name: filepath.Base(filepath.Dir(config)), Config: config, binary: binary})
	}
	if err == nil && len(nodes) == 0 {
		err = fmt.Errorf("%s contains no node configurations", dir)
	}
	return nodes, err
}

// planCluster assigns the nodes' addresses and returns the matching arguments for init.
func planCluster(o ClusterOptions) (c *Cluster, args []string, err error) {
	c = &Cluster{o: o}
	if o.Hosts != nil {
		args = []string{"--port", strconv.Itoa(hostPort)}
		for i, host := range o.Hosts {
			n := c.add("n"+strconv.Itoa(i+1), host)
			args = append(args, "--node", n.Name+"="+host)
		}
		return c, args, nil
	}
	c.ports, err = reservePorts(o.Nodes)
	if err != nil {
		return nil, nil, err
	}
	for i := range o.Nodes {
		c.add("n"+strconv.Itoa(i+1), "")
	}
	return c, []string{"--nodes", strconv.Itoa(o.Nodes), "--port", strconv.Itoa(c.ports.base)}, nil
}

// add appends a node on the given host, or on loopback if host is "".
func (c *Cluster) add(name, host string) *Node {
	n := &Node{
		Name: name, Config: filepath.Join(c.o.Dir, name, "quorumta.yaml"),
		LogFile: filepath.Join(c.o.Dir, name, "log.txt"),
		binary:  c.o.Binary, env: c.o.Env, launch: c.o.Launch,
	}
	if host != "" {
		n.setHost(host)
	} else {
		port := c.ports.base + c.created + 1
		n.ports = c.ports
		n.Cluster = loopbackAddress(port)
		n.SMTP = loopbackAddress(port + 100)
		n.Admin = loopbackAddress(port + 200)
		n.Metrics = loopbackAddress(port + 300)
	}
	c.Nodes = append(c.Nodes, n)
	c.created++
	return n
}

// setHost sets the node's addresses to the standard ports on host.
func (n *Node) setHost(host string) {
	n.Cluster = net.JoinHostPort(host, strconv.Itoa(hostPort))
	n.SMTP = net.JoinHostPort(host, "25")
	n.Admin = net.JoinHostPort(host, strconv.Itoa(hostPort+80))
	n.Metrics = net.JoinHostPort(host, "9125")
}

// Move changes the host address in the configuration of a stopped node that has its own host.
func (n *Node) Move(host string) error {
	old, _, err := net.SplitHostPort(n.Cluster)
	if err != nil {
		return err
	}
	text, err := os.ReadFile(n.Config)
	if err != nil {
		return err
	}
	n.setHost(host)
	return os.WriteFile(n.Config, bytes.ReplaceAll(text, []byte(old+":"), []byte(host+":")), 0o644)
}

// SetBinary makes all nodes, including future ones, run binary from their next start.
func (c *Cluster) SetBinary(binary string) {
	c.o.Binary = binary
	for _, n := range c.Nodes {
		n.SetBinary(binary)
	}
}

// Recreate generates a new cluster with the same options and size in dir, on the given hosts or, if nil, on
// loopback.
func (c *Cluster) Recreate(ctx context.Context, dir string, hosts []string) (*Cluster, error) {
	o := c.o
	o.Dir = dir
	o.Hosts = hosts
	o.Nodes = len(c.Nodes)
	return NewCluster(ctx, o)
}

// Join admits a new node to the running cluster, on the given host or, if "", on loopback. flags are passed to
// init. The node is not started.
func (c *Cluster) Join(ctx context.Context, name, host string, flags ...string) (*Node, error) {
	var token []byte
	var member *Node
	err := c.tryEachNode(ctx, commandTimeout, func(ctx context.Context, n *Node) (err error) {
		member = n
		token, err = n.Command(ctx, "cluster", "token")
		return err
	})
	if err != nil {
		return nil, err
	}
	n := c.add(name, host)
	at, port, err := net.SplitHostPort(n.Cluster)
	if err != nil {
		return nil, err
	}
	args := []string{"init", "--dir", c.o.Dir, "--name", name, "--host", at, "--port", port,
		"--join", member.Cluster, "--token", string(bytes.TrimSpace(token))}
	out, err := exec.CommandContext(ctx, c.o.Binary, append(args, flags...)...).CombinedOutput()
	if err == nil {
		err = n.editConfig(c.o)
	}
	if err != nil {
		c.Forget(n)
		return nil, fmt.Errorf("join %s: %w: %s", name, err, bytes.TrimSpace(out))
	}
	return n, nil
}

// Remove removes a node from the cluster, stops it, and waits for it to exit.
func (c *Cluster) Remove(ctx context.Context, leaving *Node) error {
	runningIndex := slices.IndexFunc(c.Nodes, func(n *Node) bool { return n != leaving && n.IsRunning() })
	if runningIndex < 0 {
		return fmt.Errorf("remove %s: no other node is running", leaving.Name)
	}
	if out, err := c.Nodes[runningIndex].Command(ctx, "cluster", "remove", leaving.Name); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	_ = leaving.Stop(ctx) // its exit status reports the removal
	if err := ctx.Err(); err != nil {
		return err
	}
	c.Forget(leaving)
	return nil
}

// Rejoin readmits a node that has lost its data, starts it and waits until it is ready. Its replicas may still
// be catching up.
func (c *Cluster) Rejoin(ctx context.Context, n *Node) error {
	if out, err := n.Command(ctx, "cluster", "join"); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	if err := n.Start(); err != nil {
		return err
	}
	return n.WaitReady(ctx)
}

// Forget drops a stopped node from c.Nodes.
func (c *Cluster) Forget(n *Node) {
	c.Nodes = slices.DeleteFunc(c.Nodes, func(other *Node) bool { return other == n })
}

// Restore restores a backup on every node. It must precede the first start.
func (c *Cluster) Restore(ctx context.Context, file string) error {
	failed := make(chan error, len(c.Nodes))
	for _, n := range c.Nodes {
		go func() {
			_, err := n.Command(ctx, "cluster", "restore", file)
			failed <- err
		}()
	}
	var err error
	for range c.Nodes {
		err = errors.Join(err, <-failed)
	}
	return err
}

// Start starts every node and returns when all are ready.
func (c *Cluster) Start(ctx context.Context) error {
	for _, n := range c.Nodes {
		if err := n.Start(); err != nil {
			return err
		}
	}
	for _, n := range c.Nodes {
		if err := n.WaitReady(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Kill kills every node. Unlike a power failure, this loses no writes that the kernel has buffered.
func (c *Cluster) Kill() {
	for _, n := range c.Nodes {
		n.Kill()
	}
}

// Stop sends SIGTERM to every node and waits. It kills those still running when ctx is done.
func (c *Cluster) Stop(ctx context.Context) error {
	var errs []error
	for _, n := range c.Nodes {
		n.signalTerm()
	}
	for _, n := range c.Nodes {
		if err := n.wait(ctx); err != nil {
			errs = append(errs, err)
			n.Kill()
		}
	}
	return errors.Join(errs...)
}

// SMTPAddresses returns the nodes' SMTPAddresses addresses.
func (c *Cluster) SMTPAddresses() []string {
	var out []string
	for _, n := range c.Nodes {
		out = append(out, n.SMTP)
	}
	return out
}

// Timeouts for a command on one node, which may be paused or unreachable, before the next is tried. Reading
// the history takes longer: an hour of load produces a million messages.
const (
	commandTimeout = 10 * time.Second
	historyTimeout = 10 * time.Minute
)

// QueryInterval is the interval for polling with a command. Each poll starts a process, which takes about 40 ms
// of CPU time from the nodes.
const QueryInterval = 400 * time.Millisecond

// Query runs a command on the first node that responds and decodes its JSON output into out.
func (c *Cluster) Query(ctx context.Context, out any, args ...string) error {
	return c.tryEachNode(ctx, commandTimeout, func(ctx context.Context, n *Node) error { return n.Query(ctx, out, args...) })
}

// Events returns the raw output of "quorumta events" with the given flags.
func (c *Cluster) Events(ctx context.Context, flags ...string) (lines []byte, err error) {
	err = c.tryEachNode(ctx, historyTimeout, func(ctx context.Context, n *Node) (err error) {
		lines, err = n.Command(ctx, append([]string{"events"}, flags...)...)
		return err
	})
	return lines, err
}

// Digest runs a deep comparison of every shard's replicas. The command fails if they differ, so its output is
// used regardless of the exit status.
func (c *Cluster) Digest(ctx context.Context) (d Digest, err error) {
	err = c.tryEachNode(ctx, historyTimeout, func(ctx context.Context, n *Node) error {
		text, err := n.Command(ctx, "cluster", "digest", "--deep", "--json")
		if json.Unmarshal(text, &d) == nil && len(d.Shards) > 0 {
			return nil
		}
		return err
	})
	return d, err
}

// tryEachNode calls a function for each running node in turn, with a timeout, until one call succeeds.
func (c *Cluster) tryEachNode(ctx context.Context, timeout time.Duration, query func(context.Context, *Node) error) error {
	last := errors.New("no node is running")
	for _, n := range c.Nodes {
		if !n.IsRunning() {
			continue
		}
		queryCtx, cancel := context.WithTimeout(ctx, timeout)
		last = query(queryCtx, n)
		cancel()
		if last == nil {
			return nil
		}
	}
	return fmt.Errorf("no node responded: %w", last)
}

// Query runs a command against this node and decodes its JSON into out.
func (n *Node) Query(ctx context.Context, out any, args ...string) error {
	text, err := n.Command(ctx, append(args, "--json")...)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, out)
}

// Command runs a quorumta command against this node and returns its standard output, even if it fails.
func (n *Node) Command(ctx context.Context, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, n.binary, append(args, "--config", n.Config)...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	cmd.WaitDelay = time.Second
	out, err := cmd.Output()
	if err != nil {
		return out, fmt.Errorf("%v: %w: %s", args, err, bytes.TrimSpace(stderr.Bytes()))
	}
	return out, nil
}

// editConfig adapts the configuration that init generated and applies o.Edit. On a separate host, the metrics
// listener moves off loopback so that it can be reached.
func (n *Node) editConfig(o ClusterOptions) error {
	text, err := os.ReadFile(n.Config)
	if err != nil {
		return fmt.Errorf("read the configuration of %s: %w", n.Name, err)
	}
	if o.Hosts != nil {
		text = WithLocalPaths(text)
		text = bytes.Replace(text, []byte("127.0.0.1:9125"), []byte(n.Metrics), 1)
	}
	if o.Smarthost == "" { // the test's mail hosts have private addresses
		text = bytes.Replace(text, []byte(", ignore_target_hosts: [private]"), nil, 1)
	}
	if o.LoadEdits {
		text = WithoutManagedBy(text)
	}
	if o.Edit != nil {
		text = o.Edit(n.Name, text)
	}
	if !o.CheckNextHops && !bytes.Contains(text, []byte("\nnext_hop_check:")) {
		text = append([]byte("next_hop_check: {interval: 0s}\n"), text...)
	}
	return os.WriteFile(n.Config, text, 0o644)
}

// WithLocalPaths moves a node's data and sockets from the system directories to the directory of its
// configuration, because simulated hosts share one file system.
func WithLocalPaths(config []byte) []byte {
	config = regexp.MustCompile(`(?m)^  queue: /run/quorumta/.*\n`).ReplaceAll(config, nil)
	return regexp.MustCompile(`(?m)^(data: |  socket: )/(var/lib|run)/quorumta/`).ReplaceAll(config, []byte("$1"))
}

// WithoutManagedBy removes cluster.managed_by from a generated configuration.
func WithoutManagedBy(config []byte) []byte {
	return regexp.MustCompile(`(?m)^  managed_by: .*\n`).ReplaceAll(config, nil)
}

// WithLogKeep sets cluster.log_keep to size, unless the configuration has inherited a value.
func WithLogKeep(config []byte, size string) []byte {
	if size == "" || bytes.Contains(config, []byte("\n  log_keep:")) {
		return config
	}
	return bytes.Replace(config, []byte("\ncluster:\n"), []byte("\ncluster:\n  log_keep: "+size+"\n"), 1)
}

// loopbackAddress returns 127.0.0.1 with the given port.
func loopbackAddress(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
