package queuecmd

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/mail"
)

// describeLosses returns a sentence for everything that may relay now, but could not with only the entries.
func (l *lockDown) describeLosses() (notes []string) {
	var used, covered []netip.Addr
	hasSent := map[entryIdentity]bool{}
	for i := range l.list.Clients {
		c := &l.list.Clients[i]
		id, _ := entryIdentityOf(c)
		hasSent[id] = true
		addr, err := netip.ParseAddr(c.Address)
		if err != nil {
			continue
		}
		used = append(used, addr.Unmap().WithZone(""))
		if _, getsEntry := l.clients[id]; id.kind == byAddress && (getsEntry || c.Relay.Declared != "") {
			covered = append(covered, addr.Unmap().WithZone(""))
		}
	}
	slices.SortFunc(used, netip.Addr.Compare)
	slices.SortFunc(covered, netip.Addr.Compare)
	covered = slices.Compact(covered)
	for _, n := range l.list.Relay.Networks {
		if len(l.selected.Networks) == 0 || slices.ContainsFunc(l.selected.Networks, n.Network.Overlaps) {
			notes = append(notes, describeNetworkLoss(n, addressesIn(n.Network, used), addressesIn(n.Network, covered))...)
		}
	}
	if len(notes) > 0 {
		notes = append(notes, "To keep a whole network, such as one with a quarterly job or with changing addresses, list it in the clients of an entry.")
	}
	declared := setOf(l.list.Relay.Declared)
	keys := slices.DeleteFunc(slices.Clone(l.list.Relay.Keys), func(name string) bool { return declared[name] || hasSent[entryIdentity{byKey, name}] })
	if len(keys) > 0 {
		notes = append(notes, "These API keys sent nothing, and get no entry: "+strings.Join(keys, ", ")+".")
	}
	logins := slices.DeleteFunc(slices.Clone(l.list.Relay.Logins), func(name string) bool { return hasSent[entryIdentity{byUser, mail.FoldLogin(name)}] })
	if len(logins) > 0 {
		notes = append(notes, "These logins sent nothing, and get no entry: "+strings.Join(logins, ", ")+".")
	}
	for _, list := range l.list.Relay.Unexamined {
		notes = append(notes, "Not examined for clients that sent nothing: "+list+".")
	}
	return notes
}

// addressesIn returns the part of a sorted list that is in a network.
func addressesIn(network netip.Prefix, sorted []netip.Addr) []netip.Addr {
	start, _ := slices.BinarySearchFunc(sorted, network.Masked().Addr(), netip.Addr.Compare)
	end := start
	for end < len(sorted) && network.Contains(sorted[end]) {
		end++
	}
	return sorted[start:end]
}

// describeNetworkLoss returns a sentence if the entries do not cover all of a trusted network. used holds its addresses
// that have sent mail, and covered those that have an entry.
func describeNetworkLoss(n api.TrustedNetwork, used, covered []netip.Addr) []string {
	name := fmt.Sprintf("The trusted network %s (%s)", n.Network, strings.TrimSuffix(n.Source+": "+n.Comment, ": "))
	switch {
	case len(used) == 0:
		return []string{name + " sent nothing, and gets no entry."}
	case len(covered) == 0:
		return []string{name + " sent no mail that depends on its address, and gets no entry."}
	case n.Network.IsSingleIP():
		return nil
	}
	var addresses []string
	for _, addr := range covered {
		addresses = append(addresses, addr.String())
	}
	return []string{name + " is narrowed to the addresses that sent mail: " + listSome(addresses) + "."}
}

// networkComment returns the comment of the most specific trusted network that has one and contains an address, or "".
func (l *lockDown) networkComment(address string) string {
	addr, _ := netip.ParseAddr(address) // a name is in no network
	for bits := addr.BitLen(); bits > 0; bits-- {
		if comment := l.comments[netip.PrefixFrom(addr, bits).Masked()]; comment != "" {
			return comment
		}
	}
	return ""
}
