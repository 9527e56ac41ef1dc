package applications

import (
	"cmp"
	"net/netip"
	"slices"

	"quorumta/mail"
	"quorumta/policy"
)

// Set holds the entries of a configuration. A nil Set is empty.
type Set struct {
	entries  []*Entry
	byName   map[string]*Entry
	byUser   map[string]*Entry
	networks networkIndex
	// hasNetworkSandbox is set if an entry has both clients and a sandbox.
	hasNetworkSandbox bool
}

// NewSet indexes entries, which must not be modified afterward. env resolves their named networks. If a name, a user or a
// network occurs twice, the first entry wins.
func NewSet(entries []*Entry, env *policy.Env) *Set {
	s := &Set{entries: entries, byName: map[string]*Entry{}, byUser: map[string]*Entry{}, networks: networkIndex{env: env}}
	for _, e := range entries {
		addOnce(s.byName, e.Name, e)
		for _, user := range e.Users {
			addOnce(s.byUser, mail.FoldLogin(user), e)
		}
		s.networks.add(e)
		s.hasNetworkSandbox = s.hasNetworkSandbox || (e.Sandbox != nil && len(e.Networks)+len(e.NamedNetworks) > 0)
	}
	return s
}

// Entries returns all entries in the order of the configuration. The caller must not modify them.
func (s *Set) Entries() []*Entry {
	if s == nil {
		return nil
	}
	return s.entries
}

// ByName returns the entry with a name, or nil.
func (s *Set) ByName(name string) *Entry {
	if s == nil {
		return nil
	}
	return s.byName[name]
}

// ByAddress returns the entry with the most specific network that contains addr, or nil.
func (s *Set) ByAddress(addr netip.Addr) *Entry {
	if s == nil {
		return nil
	}
	return s.networks.find(addr)
}

// Client is what is known about a client before its message.
type Client struct {
	// APIKey is the name of its API key, or "". A key is not a user, so Login and Aliases are ignored if it is set.
	APIKey string
	// Login is its SMTP login or system account, or "". Aliases lists other names of that account.
	Login   string
	Aliases []string
	// Addr is the zero value for a local program.
	Addr netip.Addr
}

// Identify returns the entry for a client's API key or user, or else for its address. It returns nil if there is none.
func (s *Set) Identify(c Client) *Entry {
	if len(s.Entries()) == 0 {
		return nil
	}
	if e := s.byCredentials(c); e != nil {
		return e
	}
	return s.networks.find(c.Addr)
}

// SandboxOf returns the sandbox for mail that belongs to entry and comes from addr, or nil. It is that of the entry, which
// may be nil, or else that of the entry for addr. If both have one, only the recipients that both exempt receive the mail.
// Credentials therefore never lead out of a sandbox.
func (s *Set) SandboxOf(entry *Entry, addr netip.Addr) *Sandbox {
	own := entry.sandbox()
	network := s.ByAddress(addr).sandbox()
	if own == nil || network == nil || own == network {
		return cmp.Or(own, network)
	}
	both := *own
	both.Except = mail.Destinations(own.Except).Intersect(network.Except)
	return &both
}

// HidesSandbox reports whether a client could leave the sandbox of its network if it were taken for its proxy.
func (s *Set) HidesSandbox(proxy netip.Addr) bool {
	return s != nil && s.hasNetworkSandbox && s.ByAddress(proxy).sandbox() == nil
}

// sandbox returns the sandbox of e. Both may be nil.
func (e *Entry) sandbox() *Sandbox {
	if e == nil {
		return nil
	}
	return e.Sandbox
}

// byCredentials returns the entry for a client's API key or user, or nil.
func (s *Set) byCredentials(c Client) *Entry {
	if c.APIKey != "" {
		return s.byName[c.APIKey]
	}
	if c.Login == "" {
		return nil
	}
	if application, ok := CredentialOwner(c.Login); ok {
		return s.byName[application]
	}
	if e := s.byUser[mail.FoldLogin(c.Login)]; e != nil {
		return e
	}
	for _, alias := range c.Aliases {
		if e := s.byUser[mail.FoldLogin(alias)]; e != nil {
			return e
		}
	}
	return nil
}

// addOnce adds e to index unless key is already there.
func addOnce[K comparable](index map[K]*Entry, key K, e *Entry) {
	if index[key] == nil {
		index[key] = e
	}
}

// networkIndex finds the entry with the longest prefix that contains an address.
type networkIndex struct {
	byPrefix map[netip.Prefix]*Entry
	// lengths4 and lengths6 list the prefix lengths in use, in ascending order.
	lengths4, lengths6 []int
	// named lists the entries that have NamedNetworks, which env resolves.
	named []*Entry
	env   *policy.Env
}

// add indexes the networks of e.
func (x *networkIndex) add(e *Entry) {
	if x.byPrefix == nil {
		x.byPrefix = map[netip.Prefix]*Entry{}
	}
	for _, network := range e.Networks {
		network = policy.CanonicalPrefix(network)
		addOnce(x.byPrefix, network, e)
		lengths := x.lengthsFor(network.Addr())
		if at, found := slices.BinarySearch(*lengths, network.Bits()); !found {
			*lengths = slices.Insert(*lengths, at, network.Bits())
		}
	}
	if len(e.NamedNetworks) > 0 {
		x.named = append(x.named, e)
	}
}

// lengthsFor returns the prefix lengths for the family of addr.
func (x *networkIndex) lengthsFor(addr netip.Addr) *[]int {
	if addr.Is4() {
		return &x.lengths4
	}
	return &x.lengths6
}

// find returns the entry for addr, or nil. A fixed network wins over a named one of the same length.
func (x *networkIndex) find(addr netip.Addr) *Entry {
	if !addr.IsValid() {
		return nil
	}
	addr = addr.Unmap().WithZone("")
	var best *Entry
	bestBits := -1
	for _, bits := range slices.Backward(*x.lengthsFor(addr)) {
		best = x.byPrefix[netip.PrefixFrom(addr, bits).Masked()]
		if best != nil {
			bestBits = bits
			break
		}
	}
	for _, e := range x.named {
		for _, name := range e.NamedNetworks {
			if bits, ok := x.env.MatchNetwork(addr, name); ok && bits > bestBits {
				best = e
				bestBits = bits
			}
		}
	}
	return best
}
