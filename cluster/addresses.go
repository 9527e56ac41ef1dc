package cluster

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"quorumta/cluster/control"
)

// redialInterval is how long an unresponsive member is dialed at one address before the next is tried.
const redialInterval = 5 * time.Second

// addressBook chooses the address at which each member is dialed (PROTOCOL 64). It is safe for concurrent use.
//
// A wrong address only costs time, because every connection verifies the member's certificate.
type addressBook struct {
	// self is this node's Raft ID.
	self string
	// seeds maps member names to their configured addresses.
	seeds map[string]string
	// storedAddresses returns the addresses that members have reported, by Raft ID. They survive a restart.
	storedAddresses func() map[string]string
	// isAlive reports whether a member is responsive.
	isAlive func(name string) bool
	// redirected holds a value after an address has changed outside Addresses.
	redirected chan struct{}

	mu       sync.Mutex              // guards the rest
	routes   map[string]*memberRoute // by Raft ID
	previous map[string]string
}

// memberRoute holds the known addresses of one member.
type memberRoute struct {
	// dialed is the address in use. since is when it was chosen, or when the member last was responsive.
	dialed string
	since  time.Time
	// mapAddress is the address in the cluster map.
	mapAddress string
	// ping is the member's latest ping.
	ping pingRequest
	// knowsOurAddress is set once the member has confirmed that it stores this node's new address.
	knowsOurAddress bool
	// relayed holds the addresses that other members have passed on, by their names.
	relayed map[string]string
}

// newAddressBook returns the address book of this node.
func (n *Node) newAddressBook() *addressBook {
	return &addressBook{
		self: n.identity.RaftID(), seeds: n.o.Members, storedAddresses: n.identity.Addresses, isAlive: n.isResponsive,
		redirected: make(chan struct{}, 1), routes: map[string]*memberRoute{},
	}
}

// learnAddress records the address in a member's ping. If it differs from the one in the cluster map, it is stored on
// disk before learnAddress returns, so that the two nodes find each other even if this one moves next. A failed write
// is fatal for the node.
func (n *Node) learnAddress(caller string, r pingRequest) error {
	m := n.Map()
	if r.Address == "" || !m.IsCurrentIncarnation(caller) {
		return nil
	}
	member, _ := m.Member(control.NameOf(caller))
	peer, alive := n.peers.Get(member.Name)
	n.addresses.RecordPing(caller, r, alive && peer.Report.Boot == r.Boot, time.Now())
	movedAddress := r.Address
	if movedAddress == member.Address {
		movedAddress = ""
	}
	if n.identity.Addresses()[caller] == movedAddress {
		return nil
	}
	err := n.identity.UpdateAddresses(func(all map[string]string) {
		all[caller] = movedAddress
		maps.DeleteFunc(all, func(id, address string) bool { return address == "" || !m.IsCurrentIncarnation(id) })
	})
	if err != nil {
		n.fatal(err)
	}
	return err
}

// WouldRedirect reports whether the ping would make RecordPing dial the member at another address.
func (b *addressBook) WouldRedirect(id string, ping pingRequest) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	r := b.routes[id]
	return r != nil && ping.Address != "" && ping != r.ping && ping.Address != r.dialed
}

// RecordPing records a member's ping. The first one from each process makes this node dial the address in it, unless
// that process is reachable at the address in use.
func (b *addressBook) RecordPing(id string, ping pingRequest, reachable bool, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	r := b.routes[id]
	if r == nil || r.ping == ping {
		return
	}
	r.ping = ping
	if !reachable {
		b.redirectLocked(r, ping.Address, now)
	}
}

// RecordRelayed records the addresses, by Raft ID, that a member has passed on. A new one is tried at once if its
// owner is unresponsive. It also records whether the sender knows this node's configured address.
func (b *addressBook) RecordRelayed(sender string, addresses map[string]string, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for id, r := range b.routes {
		if control.NameOf(id) == sender {
			r.knowsOurAddress = addresses[b.self] == b.seeds[control.NameOf(b.self)]
		}
	}
	for id, address := range addresses {
		if r := b.routes[id]; r != nil && r.relayed[sender] != address && !b.isAlive(control.NameOf(id)) {
			r.relayed[sender] = address
			b.redirectLocked(r, address, now)
		}
	}
}

// KnowsNewAddress reports whether the member has confirmed that it stores this node's new address.
func (b *addressBook) KnowsNewAddress(id string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.routes[id] != nil && b.routes[id].knowsOurAddress
}

// redirectLocked switches a member to another address, and wakes the caller of Addresses.
func (b *addressBook) redirectLocked(r *memberRoute, address string, now time.Time) {
	r.dialed = address
	r.since = now
	select {
	case b.redirected <- struct{}{}:
	default:
	}
}

// Addresses returns the address of every node that may send or receive RPCs, by name, and whether the result
// differs from that of the previous call.
func (b *addressBook) Addresses(m control.Map, now time.Time) (all map[string]string, changed bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	all = map[string]string{}
	if m.Version == 0 || !m.IsCurrentIncarnation(b.self) {
		maps.Copy(all, b.seeds)
	}
	maps.DeleteFunc(b.routes, func(id string, _ *memberRoute) bool { return !m.IsCurrentIncarnation(id) })
	for _, x := range m.Members {
		all[x.Name] = b.chooseAddressLocked(x, now)
	}
	changed = !maps.Equal(all, b.previous)
	b.previous = all
	return all, changed
}

// chooseAddressLocked returns the address at which to dial a member. While the member is unresponsive, it tries
// all known addresses in turn: if all nodes moved while they were down, only the configuration has the new ones.
func (b *addressBook) chooseAddressLocked(x control.Member, now time.Time) string {
	if x.Name == control.NameOf(b.self) {
		return x.Address
	}
	r := b.routes[x.RaftID()]
	stored := b.storedAddresses()[x.RaftID()]
	alive := b.isAlive(x.Name)
	switch {
	case r == nil:
		r = &memberRoute{dialed: cmp.Or(stored, x.Address), since: now, relayed: map[string]string{}}
		b.routes[x.RaftID()] = r
	case r.mapAddress != x.Address && !(alive && r.dialed == r.ping.Address):
		r.dialed = x.Address
		r.since = now
	case alive:
		r.since = now
	case now.Sub(r.since) >= redialInterval:
		known := slices.AppendSeq([]string{x.Address, stored, b.seeds[x.Name]}, maps.Values(r.relayed))
		slices.Sort(known)
		known = slices.DeleteFunc(slices.Compact(known), func(address string) bool { return address == "" })
		if len(known) > 0 {
			r.dialed = known[(slices.Index(known, r.dialed)+1)%len(known)]
			r.since = now
		}
	}
	r.mapAddress = x.Address
	return r.dialed
}
