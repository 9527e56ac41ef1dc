package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/inject"
	"quorumta/bench/sink"
	"quorumta/internal/testenv"
)

// shippedFile returns the content of a file in deploy.
func shippedFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("../../deploy/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// The manual and the Compose file must use the configuration that TestFailoverBehindHAProxy tests.
func TestHAProxyConfigurationsAgree(t *testing.T) {
	t.Parallel()
	const unprivileged = "global\n    chroot /var/lib/haproxy\n    user haproxy\n    group haproxy\n"
	comments := regexp.MustCompile(`(?m)^ *#.*\n`)
	want := comments.ReplaceAllString(shippedFile(t, "haproxy/haproxy.cfg"), "")
	for name, got := range map[string]string{
		"the manual": codeBlocks(t, "high-availability.md", "HAProxy")[1],
		"deploy/compose": strings.NewReplacer(":2525", ":25", "172.30.25.1", "10.0.0.", "global\n", unprivileged).
			Replace(shippedFile(t, "compose/haproxy.cfg")),
	} {
		if got = comments.ReplaceAllString(got, ""); got != want {
			t.Errorf("%s has\n%s\nwant\n%s", name, got, want)
		}
	}
}

func TestComposeConfigurationIsValid(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t, "runs the binary")
	dir := t.TempDir()
	nodes := regexp.MustCompile(`quorumta init --dir new (.*) >`).FindStringSubmatch(shippedFile(t, "compose/compose.yaml"))[1]
	must(t, append([]string{"init", "--dir", dir}, strings.Fields(nodes)...)...)
	config := filepath.Join(dir, "mx2", "quorumta.yaml")
	if err := os.WriteFile(config, []byte(shippedFile(t, "compose/quorumta.yaml")), 0o600); err != nil {
		t.Fatal(err)
	}
	run(t, "env", "QUORUMTA_NODE=mx2", "MAIL_SMARTHOST=", binary, "check", "--config", config)
}

// period is an interval of time.
type period struct{ from, to time.Time }

// balancedCluster is three nodes and an HAProxy, each on its own simulated host.
type balancedCluster struct {
	*harness.Trial
	t   *testing.T
	lab *inject.Lab
	// address is HAProxy's SMTP port, and socket its management socket.
	address, socket string

	mu       sync.Mutex // guards the fields below
	accepted []string
	failed   map[period]error // by the lifetime of the connection
}

// startBalancedCluster runs the nodes and HAProxy with the shipped configuration until the test ends.
func startBalancedCluster(t *testing.T) *balancedCluster {
	haproxy := testenv.RequireProgram(t, "haproxy", "haproxy")
	requireNamespaces(t)
	namespaceMu.Lock()
	t.Cleanup(namespaceMu.Unlock)
	lab, err := inject.NewLab(t.Context(), []string{"n1", "n2", "n3", "lb"})
	if errors.Is(err, os.ErrPermission) {
		testenv.SkipMissing(t, err.Error())
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = lab.Close() })
	balancer, dir := lab.Hosts[3], t.TempDir()
	c := &balancedCluster{t: t, lab: lab, address: balancer.Address.String() + ":25", socket: filepath.Join(dir, "s"), failed: map[period]error{}}
	o := harness.TrialOptions{
		Nodes: 3, Trust: lab.Gateway.String() + "/32", SinkListen: lab.Gateway.String() + ":0", Smarthost: true,
		Launch: func(node string, cmd *exec.Cmd) error { return lab.Hosts[node[1]-'1'].Start(cmd) },
		Edit: func(_ string, config []byte) []byte {
			return []byte(strings.NewReplacer(
				"nets:\n", "nets:\n  balancers: ["+balancer.Address.String()+"]\n", "tls: offer", "tls: offer, proxy: balancers",
				"free_disk: 5GB", "free_disk: 100MB", ": 7d}", ": 7d, free_disk: 100MB}", "per_client: 50,", "per_client: 4000,", "F 2h 15m", "F 2h 1s",
			).Replace(string(config)) + "drain_grace: 2s\n")
		},
	}
	config := "global\n    stats socket " + c.socket + "\n" + shippedFile(t, "haproxy/haproxy.cfg")
	for i, h := range lab.Hosts[:3] {
		o.Hosts = append(o.Hosts, h.Address.String())
		config = strings.ReplaceAll(config, fmt.Sprintf(" 10.0.0.%d", i+1), " "+h.Address.String())
	}
	c.Trial = startTrialWith(t, cmp.Or(os.Getenv("COMPAT_PROGRAM"), binary), o)
	if err := os.WriteFile(filepath.Join(dir, "haproxy.cfg"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(haproxy, "-db", "-f", filepath.Join(dir, "haproxy.cfg"))
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := balancer.Start(cmd); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	c.awaitState(0, "UP")
	return c
}

// awaitState waits until HAProxy considers node i UP or DOWN.
func (c *balancedCluster) awaitState(i int, state string) {
	c.t.Helper()
	row := regexp.MustCompile(fmt.Sprintf(`(?m)^smtp,mx%d,([^,]*,){15}%s,`, i+1, state))
	waitFor(c.t, fmt.Sprintf("HAProxy to mark node %d as %s", i+1, state), func(context.Context) bool {
		conn, err := net.Dial("unix", c.socket)
		if err != nil {
			return false
		}
		defer conn.Close()
		_, _ = io.WriteString(conn, "show stat\n")
		table, _ := io.ReadAll(conn)
		return row.Match(table)
	})
}

// sendUntil opens 25 connections a second, each for one message, until ctx ends. Clients do not retry.
func (c *balancedCluster) sendUntil(ctx context.Context) {
	var clients sync.WaitGroup
	defer clients.Wait()
	tick := time.NewTicker(40 * time.Millisecond)
	defer tick.Stop()
	for n := 1; ctx.Err() == nil; n++ {
		<-tick.C
		clients.Go(func() {
			id, start := fmt.Sprint("balanced-", n), time.Now()
			err := testSubmit(c.address, "a@client.example", "b@sink.example", "X-Bench-ID: "+id+"\r\n\r\nhello\r\n")
			c.mu.Lock()
			defer c.mu.Unlock()
			if err != nil {
				c.failed[period{start, time.Now()}] = err
			} else {
				c.accepted = append(c.accepted, id)
			}
		})
	}
}

// acceptedCount returns the number of messages that have been acknowledged.
func (c *balancedCluster) acceptedCount() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.accepted)
}

// outage runs fail, waits until HAProxy avoids node i and mail flows without it, and then runs repair and waits
// for the cluster to recover. It returns the periods that end when fail has returned, and when HAProxy has reacted.
func (c *balancedCluster) outage(i int, fail, repair func() error) (failing, undetected period) {
	c.t.Helper()
	start := time.Now()
	if err := fail(); err != nil {
		c.t.Fatal(err)
	}
	failing = period{start, time.Now()}
	c.awaitState(i, "DOWN")
	undetected = period{start, time.Now()}
	before := c.acceptedCount()
	waitFor(c.t, "mail to flow through the other nodes", func(context.Context) bool { return c.acceptedCount() >= before+15 })
	if err := repair(); err != nil {
		c.t.Fatal(err)
	}
	c.awaitState(i, "UP")
	c.awaitRecovery(c.Cluster.Nodes[(i+1)%len(c.Cluster.Nodes)])
	c.t.Logf("node %d failed at %s and had recovered at %s", i+1, start.UTC().Format(time.StampMilli), time.Now().UTC().Format(time.StampMilli))
	return failing, undetected
}

// awaitRecovery waits until every node sees that all replicas have caught up with survivor. A node is ready as
// soon as it reaches one peer, so a fault that followed at once could leave it without a quorum.
func (c *balancedCluster) awaitRecovery(survivor *harness.Node) {
	c.t.Helper()
	var before harness.ClusterStatus
	if err := survivor.Query(c.t.Context(), &before, "cluster", "status"); err != nil {
		c.t.Fatal(err)
	}
	nodes := c.Cluster.Nodes
	for _, observer := range nodes {
		waitFor(c.t, observer.Name+" to see all replicas catch up", func(ctx context.Context) bool {
			var now harness.ClusterStatus
			return observer.Query(ctx, &now, "cluster", "status") == nil && now.DescribeInstability(len(nodes), len(nodes)) == "" &&
				!slices.ContainsFunc(nodes, func(n *harness.Node) bool { return now.DescribeLag(before, n.Name) != "" })
		})
	}
}

// Each node in turn is restarted, killed, and partitioned from the other nodes but not from HAProxy. A restart
// fails no client, a kill only those that were connected, and a partition only those that connect before the
// health check has failed. If COMPAT_PROGRAM names an older binary, the restarts are an upgrade from it.
func TestFailoverBehindHAProxy(t *testing.T) {
	t.Parallel()
	c := startBalancedCluster(t)
	ctx, stop := context.WithCancel(t.Context())
	var sending sync.WaitGroup
	defer sending.Wait()
	defer stop()
	sending.Go(func() { c.sendUntil(ctx) })
	var tolerated []period
	c.Cluster.SetBinary(binary)
	for i, n := range c.Cluster.Nodes {
		c.outage(i, func() error { return n.Stop(ctx) }, n.Start)
	}
	for i, n := range c.Cluster.Nodes {
		killing, _ := c.outage(i, func() error { n.Kill(); return nil }, n.Start)
		peers := c.lab.Others(c.lab.Hosts[i], c.lab.Hosts[3])
		_, undetected := c.outage(i, func() error { return c.lab.Partition(ctx, inject.PathsBetween(c.lab.Hosts[i], peers...)...) },
			func() error { return c.lab.Heal(ctx) })
		t.Logf("HAProxy avoided %s %v after its partition", n.Name, undetected.to.Sub(undetected.from).Round(time.Millisecond))
		tolerated = append(tolerated, killing, undetected)
	}
	stop()
	sending.Wait()
	t.Logf("%d messages were accepted and %d clients got an error", len(c.accepted), len(c.failed))
	for client, err := range c.failed {
		if !slices.ContainsFunc(tolerated, func(p period) bool { return client.from.Before(p.to) && client.to.After(p.from) }) {
			t.Errorf("a client that connected at %s got the error %v", client.from.UTC().Format(time.StampMilli), err)
		}
	}
	waitFor(t, "all acknowledged mail to be delivered", func(context.Context) bool {
		delivered := map[string]bool{}
		_ = c.Sink.Each(func(s sink.Arrival) error { delivered[s.ID] = true; return nil })
		return !slices.ContainsFunc(c.accepted, func(id string) bool { return !delivered[id] })
	})
}

// While no node is ready, HAProxy leads a client to one that lets it wait.
func TestClientWaitsBehindHAProxy(t *testing.T) {
	t.Parallel()
	c := startBalancedCluster(t)
	hosts := c.lab.Hosts
	if err := c.lab.Partition(t.Context(),
		slices.Concat(inject.PathsBetween(hosts[0], hosts[1], hosts[2]), inject.PathsBetween(hosts[1], hosts[2]))...); err != nil {
		t.Fatal(err)
	}
	for i := range c.Cluster.Nodes {
		c.awaitState(i, "DOWN")
	}
	result := make(chan error, 1)
	go func() { result <- testSubmit(c.address, "a@client.example", "b@sink.example", "\r\nhello\r\n") }()
	waitFor(t, "the client to wait", func(context.Context) bool {
		return len(result) > 0 || slices.ContainsFunc(c.Cluster.Nodes, func(n *harness.Node) bool {
			_, page := fetchEndpoint(t, n, "/metrics")
			return strings.Contains(page, "quorumta_smtp_waiting_clients 1")
		})
	})
	if err := c.lab.Heal(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := <-result; err != nil {
		t.Errorf("the client got %v", err)
	}
}
