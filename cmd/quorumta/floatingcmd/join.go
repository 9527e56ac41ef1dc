package floatingcmd

import (
	"fmt"
	"io"
	"maps"
	"net/netip"
	"slices"

	"quorumta/internal/keepalived"
)

// AdoptRouterID makes a joining node use the cluster's router ID, unless the administrator or an earlier run has chosen
// one. routerIDs is indexed by the cluster's addresses.
func (s *Setup) AdoptRouterID(routerIDs map[string]int) {
	if id := routerIDs[s.Address.String()]; id >= 1 && id <= keepalived.MaxRouterID && !s.hasRouterID {
		s.RouterID = id
	}
}

// WarnOfMissingAddress says that a node has joined without the cluster's floating address, unless its machine already has
// one. routerIDs is as for AdoptRouterID. isLocal says whether the node will run on this machine.
func WarnOfMissingAddress(w io.Writer, routerIDs map[string]int, isLocal bool) {
	if len(routerIDs) == 0 {
		return
	}
	installed, _ := keepalived.Read(keepalived.InstalledPath) // without it, the warning is merely superfluous
	if isLocal && installed.IsStandard() && routerIDs[installed.Address.String()] != 0 {
		return
	}
	local, err := keepalived.LocalAddresses()
	for _, address := range slices.Sorted(maps.Keys(routerIDs)) {
		ip, _ := netip.ParseAddr(address) // no subnet contains an invalid one
		inSubnet := slices.ContainsFunc(local, func(l keepalived.LocalAddress) bool { return l.Contains(ip) })
		if isLocal && err == nil && !inSubnet {
			fmt.Fprintf(w, "this machine is outside the subnet of the cluster's floating address %s, and will not hold it\n", address)
			continue
		}
		fmt.Fprintf(w, "warning: this node has joined without --floating-address, so it cannot take over %s; once it is running, run quorumta cluster floating-address %s on its machine\n",
			address, keepalived.FormatArguments(address, routerIDs[address]))
	}
}
