package node

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"quorumta/internal/config"
)

// hostsOf are the names and addresses by which others reach the node's own ports.
func hostsOf(f *config.File) (hosts []string) {
	for _, address := range []string{f.Cluster.Members[f.Node], f.Cluster.Listen, f.Admin.Listen} {
		host, _, err := net.SplitHostPort(address)
		if ip, unnamed := netip.ParseAddr(host); err == nil && host != "" && !(unnamed == nil && ip.IsUnspecified()) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// nameTime is for how long the name of an address is looked up.
const nameTime = 2 * time.Second

// unreached warns where the others look for the node at another address than it listens on. Names
// that cannot be looked up match.
func unreached(f *config.File) []string {
	listen, told := f.Cluster.Listen, f.Cluster.Members[f.Node]
	host, port, err := net.SplitHostPort(listen)
	other, second, wrong := net.SplitHostPort(told)
	if err != nil || wrong != nil || port == second && meet(host, other) {
		return nil
	}
	return []string{fmt.Sprintf("the node listens on %s (cluster.listen), but other nodes connect to %s (cluster.members.%s) and cannot reach it without port forwarding; use the same address in both, or remove cluster.listen",
		listen, told, f.Node)}
}

// meet reports whether two hosts have an address in common.
func meet(listen, other string) bool {
	if ip, err := netip.ParseAddr(listen); listen == "" || listen == other || err == nil && ip.IsUnspecified() {
		return true
	}
	ctx, cancel := context.WithTimeout(context.Background(), nameTime)
	defer cancel()
	here, err := net.DefaultResolver.LookupNetIP(ctx, "ip", listen)
	there, unknown := net.DefaultResolver.LookupNetIP(ctx, "ip", other)
	return err != nil || unknown != nil ||
		slices.ContainsFunc(here, func(a netip.Addr) bool {
			return slices.ContainsFunc(there, func(b netip.Addr) bool { return a.Unmap() == b.Unmap() })
		})
}
