package availability

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"quorumta/bench/harness"
)

// node is one server of the cluster.
type node struct {
	*harness.Node
	machine *machine
}

// startCluster configures and starts quorumta on the machines of r, which have the names that init gives to nodes.
func startCluster(ctx context.Context, r *relay) error {
	check, err := os.ReadFile(filepath.Join(r.o.Keepalived, checkFile))
	if err != nil {
		return err
	}
	machines := map[string]*machine{}
	o := harness.ClusterOptions{
		Binary: r.o.Binary, Dir: filepath.Join(r.dir, "q"), Trust: r.client.Address.String() + "/32", Smarthost: r.hop.Address(),
		Edit: func(name string, config []byte) []byte { return configureNode(machines[name], config, r.o.Fallback) },
		Launch: func(name string, cmd *exec.Cmd) error {
			machines[name].processes.Wrap(cmd)
			return machines[name].host.Start(cmd)
		},
	}
	for _, m := range r.machines {
		machines[m.host.Name] = m
		o.Hosts = append(o.Hosts, m.host.Address.String())
		if err := m.configureKeepalived(r.o.Keepalived, check); err != nil {
			return err
		}
	}
	cluster, err := harness.NewCluster(ctx, o)
	if err != nil {
		return err
	}
	for _, n := range cluster.Nodes {
		machines[n.Name].server = node{n, machines[n.Name]}
	}
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	return cluster.Start(ctx)
}

// configureNode edits the configuration that init has written for a machine.
func configureNode(m *machine, config []byte, fallback bool) []byte {
	edits := []string{
		"data: data", "data: " + filepath.Join(m.disk.Dir, "data"),
		m.host.Address.String() + ":9125", ":9125",
		"F 2h 15m", "F 2h 2s",
		"tls: offer", "tls: offer, reverse_dns: false",
	}
	if fallback {
		edits = append(edits, "{name: mx,", "{name: mx, fallback_queue: trusted,")
	}
	return []byte(strings.NewReplacer(edits...).Replace(string(config)))
}

func (n node) start() error { return n.Start() }

// restart is "systemctl restart", which leaves it to keepalived to move the address.
func (n node) restart(ctx context.Context) error {
	if err := n.Stop(ctx); err != nil {
		return err
	}
	return n.Start()
}

// shutDown follows the order of the shipped systemd unit, which stops before keepalived.
func (n node) shutDown(ctx context.Context) error {
	if err := n.Stop(ctx); err != nil {
		return err
	}
	return n.machine.stopKeepalived(ctx)
}

func (n node) survive(ctx context.Context) error {
	_, err := n.Command(ctx, "cluster", "survive", "--for", "3d")
	return err
}

func (n node) isEmpty(ctx context.Context) bool {
	var count harness.QueueCount
	return n.Query(ctx, &count, "queue", "count") == nil && count.Total == 0 && len(count.Stale) == 0
}
