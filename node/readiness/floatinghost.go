package readiness

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"quorumta/admin/api"
	"quorumta/internal/keepalived"
)

// port returns the port at which the node accepts mail for the address, or "".
func (n FloatingNode) port(address netip.Addr) string {
	return keepalived.ListenerPort(n.Listeners, address)
}

// owns reports whether a file is meant for this node, and not for another on the same machine.
func (n FloatingNode) owns(file keepalived.File) bool {
	return n.ConfigPath == "" || file.HealthCheckReaches(n.MetricsAddress) || n.port(file.Address) == keepalived.SMTPPort
}

// setupCommand returns the command that writes the node's file and starts keepalived.
func (n FloatingNode) setupCommand(arguments string) string {
	if n.ConfigPath != "" {
		arguments += " --config " + n.ConfigPath
	}
	return "quorumta cluster floating-address " + arguments
}

// floatingHost is the state of the node and its machine at one moment.
type floatingHost struct {
	floatingState
	node                  FloatingNode
	addresses             []keepalived.LocalAddress
	acceptsMail, stopping bool
}

// describe returns the node's report about an address.
func (h *floatingHost) describe(address netip.Addr, routerID int) api.NodeAddress {
	a := api.NodeAddress{Address: address.String(), RouterID: routerID, Port: h.node.port(address), AcceptsMail: h.acceptsMail}
	a.Holds = slices.ContainsFunc(h.addresses, func(l keepalived.LocalAddress) bool {
		return l.Addr() == address && l.Flags&net.FlagUp != 0 && l.Flags&net.FlagLoopback == 0
	})
	installed := h.file.IsStandard() && h.file.Address == address
	switch {
	case h.file.Origin != keepalived.OriginAbsent && !h.node.owns(h.file):
		a.State = api.AddressExcluded
		a.Obstacle = "its machine's keepalived serves another node"
	case a.Port == "":
		a.State = api.AddressExcluded
		a.Installed = installed && a.Holds // only then does the file affect clients
		a.Obstacle = "it has no listener for the address"
		a.Repair = `Bind a listener to all addresses, as in ":25", and run quorumta apply; or run systemctl disable --now keepalived.`
	case installed:
		a.Installed = true
		h.assessKeepalived(&a)
	case !a.Holds && len(h.interfacesTo(address)) == 0:
		a.State = api.AddressExcluded
		a.Obstacle = "it is in another subnet"
	case h.file.Origin == keepalived.OriginCustom && (a.Holds || h.file.MayServe(address)):
		a.State = api.AddressCustom
		a.Obstacle = "it has a keepalived.conf of its own"
	case h.file.IsStandard():
		a.State = api.AddressNoFile
		a.Obstacle = "keepalived is set up for " + h.file.Address.String() + " instead"
		a.Repair = "All nodes of a subnet need the same address. Move each node that has the unwanted one to the other, as " +
			`"Change the floating address" in docs/operations.md describes.`
	default:
		a.State = api.AddressNoFile
		a.Obstacle = "keepalived is not set up for the address"
		a.Repair = "Run " + h.node.setupCommand(keepalived.FormatArguments(a.Address, routerID)) + " on that node. " +
			"If you are giving up this address, finish removing it from the other nodes instead."
	}
	return a
}

// assessKeepalived completes the report about the installed address.
func (h *floatingHost) assessKeepalived(a *api.NodeAddress) {
	runAdvice := "Run " + h.node.setupCommand(a.Address) + " on that node"
	checkOverdue := time.Since(h.checkedAt) > maxHealthCheckGap
	a.State = api.AddressFaulty
	switch {
	case !h.hasInterface():
		a.Obstacle = fmt.Sprintf("keepalived's interface %s is missing, down or in another subnet", h.file.Interface)
		a.Repair = runAdvice + " if the interface has been renamed. Otherwise bring it up."
	case checkOverdue && (h.stopping || time.Since(h.expectedSince) <= maxHealthCheckGap):
		a.State = api.AddressUnchecked
		a.Obstacle = "keepalived is not checking the node yet, or the node is stopping"
	case checkOverdue && h.node.MetricsAddress == "":
		a.Obstacle = fmt.Sprintf("keepalived checks %s, but admin.metrics is not set", h.file.Metrics)
		a.Repair = fmt.Sprintf("Set admin.metrics to %q, and run systemctl restart quorumta on that node.", h.file.Metrics)
	case checkOverdue && !h.file.HealthCheckReaches(h.node.MetricsAddress):
		a.Obstacle = fmt.Sprintf("keepalived checks %s, but admin.metrics is %s", h.file.Metrics, h.node.MetricsAddress)
		a.Repair = runAdvice + " to update keepalived's file. If you have edited admin.metrics since the node started, restart the node first."
	case checkOverdue:
		a.Obstacle = "keepalived is stopped, or its health check does not run"
		a.Repair = runAdvice + " to start keepalived. If it is already running, see journalctl -u keepalived, and run systemctl restart keepalived."
	case h.acceptsMail:
		a.State = api.AddressReady
		a.CheckedMS = time.Since(h.checkedAt).Milliseconds()
	default:
		a.State = api.AddressNotReady
		a.CheckedMS = time.Since(h.checkedAt).Milliseconds()
		a.Obstacle = "it is not accepting mail"
	}
}

// hasInterface reports whether the file's interface works. It need not have an address in the subnet if no other
// does, because a route can lead there.
func (h *floatingHost) hasInterface() bool {
	running := slices.ContainsFunc(h.addresses, func(l keepalived.LocalAddress) bool {
		return l.Interface == h.file.Interface && l.Flags&net.FlagRunning != 0 && l.Addr().Is4() && l.Addr() != h.file.Address
	})
	inSubnet := h.interfacesTo(h.file.Address)
	return running && (len(inSubnet) == 0 || slices.Contains(inSubnet, h.file.Interface))
}

// interfacesTo returns the names of the interfaces whose subnet contains the address.
func (h *floatingHost) interfacesTo(address netip.Addr) (names []string) {
	for _, l := range h.addresses {
		if l.CarriesVRRP() && l.Contains(address) {
			names = append(names, l.Interface)
		}
	}
	return names
}
