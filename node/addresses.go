package node

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"quorumta/config"
	"quorumta/config/strict"
)

// advertisedHosts returns the names and addresses at which the node's cluster and admin ports are reached. It omits
// wildcard addresses.
func advertisedHosts(f *config.File) (hosts []string) {
	for _, address := range []string{f.Cluster.Members[f.Node], f.Cluster.Listen, f.Admin.Listen} {
		host, _, err := net.SplitHostPort(address)
		if ip, parseErr := netip.ParseAddr(host); err == nil && host != "" && !(parseErr == nil && ip.IsUnspecified()) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// resolveTimeout limits the lookups of the node's own names.
const resolveTimeout = 2 * time.Second

// lookupFunc has the signature of net.Resolver.LookupNetIP.
type lookupFunc func(ctx context.Context, network, host string) ([]netip.Addr, error)

// listenAddressWarnings warns if cluster.listen differs from the address that other nodes connect to.
// Unresolvable names are assumed to match.
func listenAddressWarnings(f *config.File, lookup lookupFunc) []strict.Finding {
	listen := f.Cluster.Listen
	advertised := f.Cluster.Members[f.Node]
	host, port, err := net.SplitHostPort(listen)
	if resolvesToOwnLoopback(host) {
		return []strict.Finding{strict.Warningf("", "%s resolves to %s on this machine (see /etc/hosts), where other nodes cannot reach it; set cluster.listen to %q, and remove the name from admin.listen too",
			host, debianHostAddress, ":"+port)}
	}
	advertisedHost, advertisedPort, splitErr := net.SplitHostPort(advertised)
	if err != nil || splitErr != nil || (port == advertisedPort && hostsOverlap(host, advertisedHost, lookup)) {
		return nil
	}
	return []strict.Finding{strict.Warningf("", "the node listens on %s (cluster.listen), but other nodes connect to %s (cluster.members.%s) and cannot reach it without port forwarding; use the same address in both, or remove cluster.listen",
		listen, advertised, f.Node)}
}

// debianHostAddress is the address that Debian and Ubuntu give a machine's own name in /etc/hosts.
const debianHostAddress = "127.0.1.1"

// resolvesToOwnLoopback reports whether host is a name for debianHostAddress.
func resolvesToOwnLoopback(host string) bool {
	if _, err := netip.ParseAddr(host); err == nil || host == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), resolveTimeout)
	defer cancel()
	addresses, _ := net.DefaultResolver.LookupHost(ctx, host) // listening reports a failure
	return slices.Contains(addresses, debianHostAddress)
}

// hostsOverlap reports whether a socket bound to listen may be reachable at the host other.
func hostsOverlap(listen, other string, lookup lookupFunc) bool {
	if ip, err := netip.ParseAddr(listen); listen == "" || listen == other || (err == nil && ip.IsUnspecified()) {
		return true
	}
	ctx, cancel := context.WithTimeout(context.Background(), resolveTimeout)
	defer cancel()
	listenAddrs, err := lookup(ctx, "ip", listen)
	advertisedAddrs, lookupErr := lookup(ctx, "ip", other)
	return err != nil || lookupErr != nil ||
		slices.ContainsFunc(listenAddrs, func(a netip.Addr) bool {
			return slices.ContainsFunc(advertisedAddrs, func(b netip.Addr) bool { return a.Unmap() == b.Unmap() })
		})
}
