package suspension

import (
	"net"
	"strings"

	"quorumta/delivery/site"
	"quorumta/internal/netutil"
)

// HasSuspensions reports whether an operator has suspended any mail.
func (w *Watcher) HasSuspensions() bool {
	t := w.list.current.Load()
	return t != nil && len(t.expiries) > 0
}

// SiteSuspensionKey returns the key of an operator's suspension of a destination, or "" if there is none.
func (w *Watcher) SiteSuspensionKey(s Site) string {
	if !w.HasSuspensions() {
		return ""
	}
	key, hosts := s.Names()
	return w.list.current.Load().siteSuspension(key, hosts, w.o.Now())
}

// HopSuspensionKey returns the key of an operator's suspension that stops all mail to a next hop, or "" if there is none. sites
// holds the hop's destinations that this node knows.
func (w *Watcher) HopSuspensionKey(hop string, sites []*site.Site) (key string) {
	for _, s := range sites {
		key = w.SiteSuspensionKey(s)
		if key == "" {
			return ""
		}
	}
	t := w.list.current.Load()
	if key != "" || t == nil {
		return key
	}
	names := netutil.NextHopHosts(hop)
	for _, host := range netutil.NextHopHosts(hop) {
		name, _, _ := net.SplitHostPort(host)
		names = append(names, name)
	}
	for name := range t.expiries[SubjectSite] {
		if strings.EqualFold(netutil.NextHopKey(name), hop) && site.AddressKey(name) == "" { // a pool has further addresses
			names = append(names, name)
		}
	}
	return t.siteSuspension(hop, names, w.o.Now())
}
