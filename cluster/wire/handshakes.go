package wire

import (
	"net"
	"net/netip"
	"slices"
	"sync"
)

const (
	// maxHandshakes limits the connections that have not completed their handshake, separately for members'
	// addresses and for all others. maxHandshakesPerHost limits those from one unknown address.
	maxHandshakes        = 256
	maxHandshakesPerHost = 32
	// maxKnownAddresses limits how many members' source addresses are remembered.
	maxKnownAddresses = 4096
)

// handshakeLimiter limits the connections that are being authenticated. Idle connections cannot block others:
// when no slot is free, it evicts the oldest connection of the busiest address instead of rejecting the new
// one.
type handshakeLimiter struct {
	mu    sync.Mutex // guards the rest
	known map[string]bool
	// The pending handshakes from unknown addresses and from members' addresses, oldest first.
	fromUnknown, fromKnown []*pendingConn
	// joins counts the join requests in progress, by address.
	joins map[string]int
}

// pendingConn is a connection that is being authenticated.
type pendingConn struct {
	conn    net.Conn
	from    string
	evicted bool // it was evicted to make room for another
}

// add registers a new connection. evicted is the connection that the caller must close to make room, or nil.
func (l *handshakeLimiter) add(conn net.Conn) (pending, evicted *pendingConn) {
	pending = &pendingConn{conn: conn, from: sourceKey(conn.RemoteAddr())}
	l.mu.Lock()
	defer l.mu.Unlock()
	list := &l.fromUnknown
	limit := maxHandshakesPerHost
	if l.known[pending.from] {
		list = &l.fromKnown
		limit = maxHandshakes
	}
	busiest, count := countByAddress(*list, pending.from)
	switch {
	case count[pending.from] >= limit:
		busiest = pending.from
	case len(*list) < maxHandshakes:
		*list = append(*list, pending)
		return pending, nil
	}
	i := slices.IndexFunc(*list, func(x *pendingConn) bool { return x.from == busiest })
	evicted = (*list)[i]
	evicted.evicted = true
	*list = append(slices.Delete(*list, i, i+1), pending)
	return pending, evicted
}

// remove unregisters a connection that has been accepted or rejected, and reports whether it had been evicted.
func (l *handshakeLimiter) remove(pending *pendingConn) (evicted bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	same := func(x *pendingConn) bool { return x == pending }
	l.fromUnknown = slices.DeleteFunc(l.fromUnknown, same)
	l.fromKnown = slices.DeleteFunc(l.fromKnown, same)
	return pending.evicted
}

// beginJoin takes a slot for a join request from the address. It returns false if none is free.
func (l *handshakeLimiter) beginJoin(from string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := 0
	for _, n := range l.joins {
		all += n
	}
	if all >= maxJoins || l.joins[from] >= maxJoinsPerHost {
		return false
	}
	if l.joins == nil {
		l.joins = map[string]int{}
	}
	l.joins[from]++
	return true
}

// endJoin releases a slot taken by beginJoin.
func (l *handshakeLimiter) endJoin(from string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.joins[from]--
	if l.joins[from] == 0 {
		delete(l.joins, from)
	}
}

// countByAddress counts the connections per address, and returns the address with the most. first is the
// default.
func countByAddress(list []*pendingConn, first string) (busiest string, count map[string]int) {
	count = map[string]int{}
	busiest = first
	for _, v := range list {
		count[v.from]++
		if count[v.from] > count[busiest] {
			busiest = v.from
		}
	}
	return busiest, count
}

// addKnownAddress records that a member has connected from the address.
func (l *handshakeLimiter) addKnownAddress(a net.Addr) {
	from := sourceKey(a)
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.known) >= maxKnownAddresses {
		clear(l.known)
	}
	if l.known == nil {
		l.known = map[string]bool{}
	}
	l.known[from] = true
}

// addMembers records the members' IP addresses as known. A member configured by host name becomes known when
// it connects.
func (l *handshakeLimiter) addMembers(members map[string]string) {
	for _, address := range members {
		if host, err := netip.ParseAddrPort(address); err == nil {
			l.addKnownAddress(net.TCPAddrFromAddrPort(host))
		}
	}
}

// sourceKey returns the key under which a source address is limited: the IPv4 address, or the IPv6 /64, which
// typically belongs to one customer.
func sourceKey(a net.Addr) string {
	host, _, err := net.SplitHostPort(a.String())
	if err != nil {
		return a.String()
	}
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return host
	}
	ip = ip.Unmap().WithZone("")
	if ip.Is6() && !ip.IsLoopback() {
		if net, err := ip.Prefix(64); err == nil {
			return net.String()
		}
	}
	return ip.String()
}
