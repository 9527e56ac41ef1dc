package route

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"quorumta/dns"
	"quorumta/internal/timeutil"
)

const (
	// listenerRefreshInterval is how often the listeners of all members are polled.
	listenerRefreshInterval = 30 * time.Second
	// listenerRetryDelay is the wait before polling again while a member has never responded. It doubles up to
	// listenerRefreshInterval.
	listenerRetryDelay = time.Second
	// listenerQueryTimeout limits one query to a member.
	listenerQueryTimeout = 2 * time.Second
	// maxListenerAddrs limits how many addresses a member may report.
	maxListenerAddrs = 1000
)

// LoopGuardOptions configure a LoopGuard. Zero values have defaults only where noted.
type LoopGuardOptions struct {
	// Name is this node's name.
	Name string
	// Listeners returns the addresses that this node's listeners are bound to.
	Listeners func() []net.Addr
	// Interfaces returns the machine's IP addresses; nil queries the system.
	Interfaces func() ([]netip.Addr, error)
	// IsLocalAddr reports whether the machine accepts connections to an address, even one that is on no interface: a
	// route can make a whole network local. Nil queries the system.
	IsLocalAddr func(netip.Addr) bool
	// Members maps member names to their cluster addresses. It is called concurrently.
	Members func() map[string]string
	// QueryMember returns the result of LocalAddresses on another member. It is not called concurrently.
	QueryMember func(ctx context.Context, member string) ([]netip.AddrPort, error)
}

// LoopGuard tracks the listener addresses of all members. It is safe for concurrent use.
//
// A listener is identified by its IP addresses and port. Each node polls the other members for their listeners, and
// keeps the last response of a member that is unreachable.
type LoopGuard struct {
	o LoopGuardOptions

	mu sync.Mutex
	// owners maps each listener address to its member.
	owners map[netip.AddrPort]string
	// wildcardPorts are the ports on which this node listens on all addresses.
	wildcardPorts map[uint16]bool
	// reported holds each member's last response.
	reported map[string][]netip.AddrPort
}

// NewLoopGuard returns a LoopGuard, which knows no listeners until Run is called.
func NewLoopGuard(o LoopGuardOptions) *LoopGuard {
	if o.Interfaces == nil {
		o.Interfaces = interfaceAddrs
	}
	if o.IsLocalAddr == nil {
		o.IsLocalAddr = isLocalAddr
	}
	return &LoopGuard{o: o, reported: map[string][]netip.AddrPort{}}
}

// MemberAt returns the member that listens at a, and whether there is one. It recognizes equivalent forms of an
// address: IPv4 mapped into IPv6, addresses of a translating gateway, and the unspecified address, which means
// this machine.
func (g *LoopGuard) MemberAt(a netip.AddrPort) (member string, ok bool) {
	for _, addr := range dns.EffectiveAddrs(a.Addr()) {
		member, ok = g.lookupOwner(netip.AddrPortFrom(addr, a.Port()))
		if ok {
			return member, true
		}
	}
	return "", false
}

// lookupOwner returns the member that listens at a, without considering translated addresses.
func (g *LoopGuard) lookupOwner(a netip.AddrPort) (member string, ok bool) {
	g.mu.Lock()
	member, ok = g.owners[a]
	if isLocal := a.Addr().IsLoopback() || a.Addr().IsUnspecified(); !ok && isLocal { // all of 127.0.0.0/8 is this machine
		member, ok = g.owners[netip.AddrPortFrom(anyLoopback(), a.Port())]
	}
	listensOnAllAddresses := g.wildcardPorts[a.Port()]
	g.mu.Unlock()
	if ok && !g.isMember(member) { // another mail server may have taken the removed member's place
		member = ""
		ok = false
	}
	if !ok && listensOnAllAddresses && g.o.IsLocalAddr(a.Addr()) {
		return g.o.Name, true
	}
	return member, ok
}

// isMember reports whether a node belongs to the cluster now, which the last refresh may not reflect.
func (g *LoopGuard) isMember(name string) bool {
	_, listed := g.o.Members()[name]
	return listed || name == g.o.Name
}

// anyLoopback returns the address that represents all of 127.0.0.0/8 in listener lists.
func anyLoopback() netip.Addr { return netip.AddrFrom4([4]byte{127, 0, 0, 0}) }

// LocalAddresses returns every address and port at which this node's listeners can be reached.
func (g *LoopGuard) LocalAddresses() ([]netip.AddrPort, error) {
	var all []netip.AddrPort
	for _, l := range g.o.Listeners() {
		tcp, ok := l.(*net.TCPAddr)
		if !ok {
			continue
		}
		at := tcp.AddrPort()
		if !at.Addr().IsUnspecified() {
			all = append(all, netip.AddrPortFrom(at.Addr().Unmap().WithZone(""), at.Port()))
			continue
		}
		addrs, err := g.o.Interfaces()
		if err != nil {
			return nil, fmt.Errorf("cannot list local IP addresses: %w", err)
		}
		for _, a := range append(addrs, anyLoopback(), netip.IPv6Loopback()) {
			all = append(all, netip.AddrPortFrom(a.Unmap().WithZone(""), at.Port()))
		}
	}
	return all, nil
}

// Run refreshes the listener addresses periodically until ctx is canceled.
func (g *LoopGuard) Run(ctx context.Context) {
	retryDelay := listenerRetryDelay
	for {
		wait := listenerRefreshInterval
		if !g.refresh(ctx) {
			wait = retryDelay
			retryDelay = timeutil.Backoff{Min: listenerRetryDelay, Max: listenerRefreshInterval}.Next(retryDelay)
		}
		timer := time.NewTimer(wait)
		select {
		case <-ctx.Done():
			timer.Stop()
			return
		case <-timer.C:
		}
	}
}

// refresh polls every member once and updates the LoopGuard. It returns false if the listeners of some member are
// still unknown.
func (g *LoopGuard) refresh(ctx context.Context) (allResponded bool) {
	allResponded = true
	members := g.o.Members()
	reported := map[string][]netip.AddrPort{}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		listeners, err := g.listenersOf(ctx, name, members[name])
		switch {
		case err == nil && len(listeners) <= maxListenerAddrs:
			reported[name] = listeners
		case g.reported[name] != nil:
			reported[name] = g.reported[name]
		default:
			allResponded = false
		}
	}
	by := map[netip.AddrPort]string{}
	for _, name := range slices.Sorted(maps.Keys(reported)) {
		for _, a := range reported[name] {
			by[a] = name
		}
	}
	wildcardPorts := map[uint16]bool{}
	for _, l := range g.o.Listeners() {
		if tcp, ok := l.(*net.TCPAddr); ok && tcp.IP.IsUnspecified() {
			wildcardPorts[tcp.AddrPort().Port()] = true
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.owners = by
	g.wildcardPorts = wildcardPorts
	g.reported = reported
	return allResponded
}

// listenersOf returns the listener addresses of a member. It omits loopback addresses if the member is on
// another machine.
func (g *LoopGuard) listenersOf(ctx context.Context, name, address string) ([]netip.AddrPort, error) {
	if name == g.o.Name {
		return g.LocalAddresses()
	}
	ctx, cancel := context.WithTimeout(ctx, listenerQueryTimeout)
	defer cancel()
	listeners, err := g.o.QueryMember(ctx, name)
	if err != nil {
		return nil, err
	}
	host, _, _ := net.SplitHostPort(address)
	if at, err := netip.ParseAddr(host); err == nil && at.IsLoopback() {
		return listeners, nil
	}
	return slices.DeleteFunc(listeners, func(a netip.AddrPort) bool { return a.Addr().IsLoopback() }), nil
}

// interfaceAddrs returns the IP addresses of the machine's network interfaces.
func interfaceAddrs() ([]netip.Addr, error) {
	list, err := net.InterfaceAddrs()
	if err != nil {
		return nil, err
	}
	var addrs []netip.Addr
	for _, a := range list {
		if n, ok := a.(*net.IPNet); ok {
			if addr, ok := netip.AddrFromSlice(n.IP); ok {
				addrs = append(addrs, addr.Unmap())
			}
		}
	}
	return addrs, nil
}

// isLocalAddr reports whether addr belongs to this machine, by trying to bind to it. It returns false if the
// system allows binding to any address (ip_nonlocal_bind).
func isLocalAddr(addr netip.Addr) bool {
	nonLocal := netip.AddrFrom4([4]byte{240, 0, 0, 1}) // reserved, RFC 1112, section 4
	if addr.Is6() {
		nonLocal = netip.MustParseAddr("100::1") // discarded, RFC 6666
	}
	return canBind(addr) && !canBind(nonLocal)
}

// canBind reports whether a UDP socket can be bound to addr.
func canBind(addr netip.Addr) bool {
	c, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(addr, 0)))
	if err != nil {
		return false
	}
	_ = c.Close()
	return true
}
