package node

import (
	"cmp"
	"context"
	"net"
	"path/filepath"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/config/value"
	"quorumta/internal/keepalived"
	"quorumta/node/readiness"
	"quorumta/toolchain/inbound"
)

// packagedConfig is the configuration file that the commands use by default.
const packagedConfig = inbound.DefaultConfigDir + "/quorumta.yaml"

// wireFloating creates the monitor of the floating address.
func (n *node) wireFloating() {
	o := readiness.FloatingOptions{
		Path: cmp.Or(n.machine.keepalivedFile, keepalived.InstalledPath),
		Node: func() readiness.FloatingNode {
			return describeForKeepalived(n.startConfig, n.listeners.Load().Configured)
		},
		AcceptsMail: func() bool { return n.checkFallbackReady() == nil },
		Stopping:    n.draining.Load,
		Addresses:   keepalived.LocalAddresses,
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		},
	}
	if n.machine.network != nil {
		o.Dial = n.machine.network.Dial
	}
	if n.machine.addresses != nil {
		o.Addresses = n.machine.addresses
	}
	n.floatingAddress = readiness.NewFloatingMonitor(o)
	n.telemetry.OnFallbackCheck(n.floatingAddress.RecordCheck)
	n.telemetry.SetVRRPRank(n.view.vrrpRank)
}

// vrrpRank returns the node's position among the full members, which differs from that of every other node.
func (n *clusterView) vrrpRank() (rank int) {
	for _, m := range n.cluster.Map().Members {
		if !m.Witness && m.Name < n.cluster.Name() {
			rank++
		}
	}
	return rank
}

// describeForKeepalived returns the settings that decide whether a node can hold a floating address.
func describeForKeepalived(f *config.File, listeners []value.Listener) readiness.FloatingNode {
	described := readiness.FloatingNode{MetricsAddress: f.Admin.Metrics}
	if path, err := filepath.Abs(f.Path()); err == nil && path != packagedConfig {
		described.ConfigPath = path
	}
	if f.Cluster.Witness {
		return described
	}
	for _, l := range listeners {
		described.Listeners = append(described.Listeners, l.Address)
	}
	return described
}

// floatingWarnings warns if this machine's keepalived could not check a node with the configuration f.
func floatingWarnings(f *config.File) []strict.Finding {
	if text := readiness.KeepalivedWarning(keepalived.InstalledPath, describeForKeepalived(f, f.Listeners)); text != "" {
		return strict.Warnings(text)
	}
	return nil
}

// floatingRouterIDs implements setup.JoinServer.FloatingAddresses.
func (n *node) floatingRouterIDs() map[string]int {
	ids := map[string]int{}
	for _, a := range n.floatingAddress.Status() {
		ids[a.Address] = a.RouterID
	}
	return ids
}
