package sim_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"syscall"

	"quorumta/delivery/route"
	"quorumta/dns"
	"quorumta/policy"
	"quorumta/test/sim"
)

// Each node can have its own faults for these destinations. The first ones are configured next hops that a lookup
// selects, and the others are found by MX. The last one only greylists.
const (
	destinations           = 5
	configuredDestinations = 2
	greylistingDestination = destinations - 1
)

func destinationName(i int) string { return fmt.Sprintf("d%d.nodes.example", i) }

func destinationAddress(i int) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, byte(100 + i)}) }

// nodeFault is the way in which one node fails for one destination.
type nodeFault string

const (
	refusesConnections nodeFault = "a firewall refuses connections"
	dropsPackets       nodeFault = "a firewall drops packets"
	resolverFails      nodeFault = "the resolver fails"
	resolverDenies     nodeFault = "the resolver reports NXDOMAIN"
	lookupFails        nodeFault = "the lookup fails"
	notOnAllowList     nodeFault = "the allow list lacks the node"
	greylisted         nodeFault = "the node is greylisted"
)

type nodeAt struct{ node, destination string }

// nodeFaults is never modified once the cluster refers to it.
type nodeFaults map[nodeAt]nodeFault

// nodeView is the network, resolver and lookup of one node.
type nodeView struct {
	route.Resolver // for all other names
	cluster        *Cluster
	name           string
	host           *sim.Host
}

// faultFor returns the node's fault for a destination, or "".
func (v nodeView) faultFor(destination string) nodeFault {
	if faults := v.cluster.nodeFaults.Load(); faults != nil {
		return (*faults)[nodeAt{v.name, destination}]
	}
	return ""
}

// newRouter returns a routing table that handles the destinations, and leaves other mail to resolver and routers.
func (v nodeView) newRouter(resolver route.Resolver, routers []route.Router) *route.Table {
	v.Resolver = resolver
	env := mustSucceed(policy.New(policy.Names{Lookups: []string{"relayed"}}))
	env.Bind(nil, nil, map[string]policy.Table{"relayed": v})
	var own []route.Router
	for i := range configuredDestinations {
		condition := mustSucceed(env.Condition(fmt.Sprintf("rcpt.domain == %q && rcpt.domain in lookups.relayed", destinationName(i))))
		own = append(own, route.Router{Name: fmt.Sprint("relay", i), If: condition, Hosts: [][]string{{destinationName(i)}}})
	}
	return mustSucceed(route.New(route.Options{Hostname: "us.example", Resolver: v, Routers: slices.Concat(own, routers)}))
}

// Get implements policy.Table. Every key exists.
func (v nodeView) Get(_ context.Context, key string) (string, bool, error) {
	if v.faultFor(key) == lookupFails {
		return "", false, errors.New("the directory is unreachable")
	}
	return "", true, nil
}

// Find implements policy.Table.
func (v nodeView) Find(ctx context.Context, key string) (string, bool, error) { return v.Get(ctx, key) }

// MayBlock implements policy.Table.
func (nodeView) MayBlock() bool { return true }

// resolve returns the address of a destination. known is false for other names.
func (v nodeView) resolve(name string) (address netip.Addr, known bool, err error) {
	for i := range destinations {
		if name == destinationName(i) {
			return destinationAddress(i), true, map[nodeFault]error{resolverFails: dns.ErrTemporary, resolverDenies: dns.ErrNotFound}[v.faultFor(name)]
		}
	}
	return netip.Addr{}, false, nil
}

// LookupMX implements route.Resolver.
func (v nodeView) LookupMX(ctx context.Context, domain string) ([]dns.MX, dns.Origin, error) {
	if _, known, err := v.resolve(domain); known {
		return []dns.MX{{Host: domain}}, dns.Origin{Name: domain}, err
	}
	return v.Resolver.LookupMX(ctx, domain)
}

// LookupHost implements route.Resolver.
func (v nodeView) LookupHost(ctx context.Context, name string) ([]netip.Addr, dns.Origin, error) {
	address, known, err := v.resolve(name)
	switch {
	case !known:
		return v.Resolver.LookupHost(ctx, name)
	case err != nil:
		return nil, dns.Origin{}, err
	}
	return []netip.Addr{address}, dns.Origin{Name: name}, nil
}

// LookupConfigured implements route.Resolver.
func (v nodeView) LookupConfigured(ctx context.Context, name string) (dns.HostResult, error) {
	addresses, _, err := v.LookupHost(ctx, name)
	return dns.HostResult{Name: name, Addrs: addresses}, err
}

// dial connects through the node's firewall.
func (v nodeView) dial(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
	for i := range destinations {
		if to.Addr() != destinationAddress(i) {
			continue
		}
		switch v.faultFor(destinationName(i)) {
		case refusesConnections:
			return nil, syscall.ECONNREFUSED
		case dropsPackets:
			<-ctx.Done()
			return nil, ctx.Err()
		}
		conn, err := v.host.Dial(ctx, to.String())
		if err != nil {
			return nil, err
		}
		return markingConn{conn, v, destinationName(i)}, nil
	}
	return v.host.Dial(ctx, to.String())
}

// markingConn prefixes the recipients of a node that the destination refuses, which selects the sink's reply.
type markingConn struct {
	net.Conn
	view        nodeView
	destination string
}

// Write implements net.Conn.
func (c markingConn) Write(b []byte) (int, error) {
	prefix := map[nodeFault]string{notOnAllowList: "denied", greylisted: "greylisted"}[c.view.faultFor(c.destination)]
	if _, err := c.Conn.Write(bytes.ReplaceAll(b, []byte("RCPT TO:<"), []byte("RCPT TO:<"+prefix))); err != nil {
		return 0, err
	}
	return len(b), nil
}
