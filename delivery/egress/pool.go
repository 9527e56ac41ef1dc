package egress

import (
	"math"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"quorumta/delivery/limit"
	"quorumta/internal/netutil"
	"quorumta/mail"
)

// Pool is a set of source addresses across which outbound mail is distributed.
type Pool struct {
	Addresses []Address
}

// Address is one member of a Pool. Remote servers see it as one sending host.
type Address struct {
	// Name is unique within the pool and appears in destination keys.
	Name string
	// Addrs holds one IP address, or one of each family.
	Addrs []netip.Addr
	// Helo is the EHLO name; "" means the node's host name.
	Helo string
	// Weight is the address's relative share of the mail; 0 means 1.
	Weight int
	// Nodes lists the nodes that may use the address; nil means any node that has it on an interface.
	Nodes []string
	// WarmUp is the schedule of daily volumes for a new address, or nil.
	WarmUp *limit.WarmUpPlan
}

// ID identifies the address in shared state. It is the lowest IP address, so it survives renaming, or Name if
// there is none.
func (a *Address) ID() string {
	if len(a.Addrs) == 0 {
		return a.Name
	}
	return slices.MinFunc(a.Addrs, netip.Addr.Compare).String()
}

// Choice holds the runtime state that affects the choice of source address for a destination.
type Choice struct {
	// Pool, unless empty, overrides the transport's pool if this node has an address in it.
	Pool string
	// Avoid lists the IDs of addresses that the destination has blocklisted.
	Avoid []string
	// HasQuota reports whether an address being warmed up has quota left for the recipient. If nil, it always
	// has.
	HasQuota func(*Address) bool
	// IsPaused reports whether the destination takes no mail from an address being warmed up. The argument is the
	// address's part of Config.Key. IsPaused may be nil.
	IsPaused func(egressKey string) bool
	// Hosts lists the destination's hosts, for logins that name theirs. If it is nil, only the host names in
	// the policy variables are known.
	Hosts []netutil.Host
	// Unlisted is set if the configuration does not route mail to the hosts. Only logins that name them apply.
	Unlisted bool
	// MX is set if the hosts come from the DNS records of the recipient's domain.
	MX bool
}

// pick is like choose, but skips addresses that are in c.Avoid or have used up their warm-up quota. If none
// remains, it ignores c.Avoid first and then the quotas too, so that mail is never delayed for these reasons.
func (p *Pool) pick(id mail.MessageID, c Choice, usable func(*Address) bool) *Address {
	var quotaUsedUp []*Address
	for {
		a := p.choose(id, func(a *Address) bool {
			return usable(a) && !slices.Contains(quotaUsedUp, a) && (len(c.Avoid) == 0 || !slices.Contains(c.Avoid, a.ID()))
		})
		switch {
		case a == nil && len(c.Avoid) > 0:
			c.Avoid = nil
		case a == nil:
			return p.choose(id, usable)
		case a.WarmUp == nil || c.HasQuota == nil || c.HasQuota(a):
			return a
		default:
			quotaUsedUp = append(quotaUsedUp, a)
		}
	}
}

// allowedOn reports whether the given node may use the address.
func (a *Address) allowedOn(node string) bool {
	return len(a.Nodes) == 0 || slices.Contains(a.Nodes, node)
}

// choose selects a usable address for a message, in proportion to the weights, or returns nil if none is
// usable. The choice is stable: when an address becomes unusable, only its own messages move.
func (p *Pool) choose(id mail.MessageID, usable func(*Address) bool) *Address {
	var chosen *Address
	best := math.Inf(-1)
	for i := range p.Addresses {
		a := &p.Addresses[i]
		if !usable(a) {
			continue
		}
		// Weighted rendezvous hashing: for u uniform in (0, 1), the largest -w/ln(u) wins with probability
		// proportional to w.
		u := (float64(xxhash.Sum64String(string(id)+" "+a.Name)>>11) + 0.5) / (1 << 53)
		if score := -float64(max(1, a.Weight)) / math.Log(u); score > best {
			chosen = a
			best = score
		}
	}
	return chosen
}

// Interfaces caches the IP addresses of this machine. The cache expires quickly because a floating address can
// move between nodes. It is safe for concurrent use.
type Interfaces struct {
	mu     sync.Mutex
	readAt time.Time
	addrs  map[netip.Addr]bool
}

// interfaceCacheTTL is how long the list of interface addresses is cached.
const interfaceCacheTTL = 5 * time.Second

// Has reports whether addr belongs to this machine, which includes all of 127.0.0.0/8. If the interfaces
// cannot be listed it returns true, and connecting will reveal any error.
func (i *Interfaces) Has(addr netip.Addr) bool {
	addr = addr.Unmap().WithZone("")
	if addr.Is4() && addr.IsLoopback() {
		return true
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	if now := time.Now(); i.addrs == nil || now.Sub(i.readAt) > interfaceCacheTTL {
		list, err := net.InterfaceAddrs()
		if err != nil {
			return true
		}
		i.readAt = now
		i.addrs = map[netip.Addr]bool{}
		for _, a := range list {
			if p, err := netip.ParsePrefix(a.String()); err == nil {
				i.addrs[p.Addr().Unmap()] = true
			}
		}
	}
	return i.addrs[addr]
}
