package node

import (
	"cmp"
	"context"
	"net"
	"path/filepath"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/keepalived"
	"quorumta/node/readiness"
)

// packagedConfig is the configuration file that the commands use by default.
const packagedConfig = defaultConfigDir + "/quorumta.yaml"

// wireFloating creates the monitor of the floating address.
func (n *node) wireFloating() {
	o := readiness.FloatingOptions{
		Path: cmp.Or(n.machine.keepalivedFile, keepalived.InstalledPath),
		Node: func() readiness.FloatingNode {
			return describeForKeepalived(n.startConfig, n.listeners.Load().configured)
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
func floatingWarnings(f *config.File) []string {
	if text := readiness.KeepalivedWarning(keepalived.InstalledPath, describeForKeepalived(f, f.Listeners)); text != "" {
		return []string{text}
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
