package cluster

import (
	"maps"
	"time"

	"quorumta/cluster/control"
)

const (
	// departureGrace is how long a removed member may still connect, so that it can learn of its removal. It
	// applies only while the cluster may contain older versions.
	departureGrace = 30 * time.Second
	// seedInterval is how long an unresponsive member is dialed at one address before switching between its
	// address in the cluster map and its configured address.
	seedInterval = 5 * time.Second
)

// addressBook tracks the addresses of the cluster's members. It is not safe for concurrent use.
type addressBook struct {
	// Self is this node's Raft ID.
	Self string
	// Seeds maps member names to their configured addresses.
	Seeds map[string]string
	// Alive reports whether a member is responsive.
	Alive func(name string) bool

	departed map[string]departedMember
	previous map[string]string
	began    time.Time
}

// departedMember is a removed member that may still connect until a deadline.
type departedMember struct {
	address string
	until   time.Time
}

// Turn records which members were removed between two cluster maps, and lets them connect for departureGrace.
// From control.CertifiedLevel on this is unnecessary: a removed member learns of its removal when its
// connection is rejected.
func (b *addressBook) Turn(old, next control.Map, now time.Time) {
	if next.Level >= control.CertifiedLevel {
		return
	}
	for _, x := range old.Members {
		if _, stays := next.Member(x.Name); !stays {
			if b.departed == nil {
				b.departed = map[string]departedMember{}
			}
			b.departed[x.Name] = departedMember{x.Address, now.Add(departureGrace)}
		}
	}
}

// Addresses returns the address of every node that may send or receive RPCs, by name, and whether the result
// differs from that of the previous call.
func (b *addressBook) Addresses(m control.Map, now time.Time) (all map[string]string, changed bool) {
	if b.began.IsZero() {
		b.began = now
	}
	all = map[string]string{}
	if m.Version == 0 || !m.Current(b.Self) {
		maps.Copy(all, b.Seeds)
	}
	for name, p := range b.departed {
		if now.After(p.until) {
			delete(b.departed, name)
		} else {
			all[name] = p.address
		}
	}
	for name, address := range m.Addresses() {
		all[name] = b.chooseAddress(name, address, now)
	}
	changed = !maps.Equal(all, b.previous)
	b.previous = all
	return all, changed
}

// chooseAddress returns the address at which to dial a member. While the member is unresponsive, it alternates
// between the address in the cluster map and the configured one: if all nodes moved while they were down, only
// the configuration has the new addresses.
func (b *addressBook) chooseAddress(name, address string, now time.Time) string {
	seed := b.Seeds[name]
	switch {
	case name == control.NameOf(b.Self) || seed == "" || seed == address:
		return address
	case b.Alive(name) && b.previous[name] != "":
		return b.previous[name]
	case now.Sub(b.began)/seedInterval%2 == 0:
		return address
	}
	return seed
}
