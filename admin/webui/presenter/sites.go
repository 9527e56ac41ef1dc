package presenter

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/sitestate"
	"quorumta/internal/netutil"
)

// SitesByNode maps node names to their destination state. The value is nil for a node that did not respond.
type SitesByNode map[string]*api.Sites

// merged combines the state of all nodes, as sitestate.Merge does.
func (e SitesByNode) merged() *api.Sites {
	out := &api.Sites{Sites: sitestate.Merge(e)}
	for _, node := range slices.Sorted(maps.Keys(e)) {
		s := e[node]
		if s == nil {
			continue
		}
		if len(out.Suspensions) == 0 {
			out.Suspensions = s.Suspensions // the same on all nodes
		}
		if len(out.Reroutes) == 0 {
			out.Reroutes = s.Reroutes
		}
		out.NextHops = append(out.NextHops, s.NextHops...) // the nodes' routers differ while a change spreads
		if len(out.Throttles) == 0 {
			out.Throttles = s.Throttles
		}
	}
	return out
}

// withUnusedHops returns the destinations of s, followed by the next hops that have mail or that a router names, but
// that no node has used since it started. w may be nil.
func withUnusedHops(s *api.Sites, w *api.WaitingMail) []api.Site {
	sites := slices.Clone(api.WithWaitingHops(s.Sites, w))
	known := map[string]bool{}
	for i := range sites {
		known[netutil.NextHopKey(sites[i].Key)] = true
	}
	for _, h := range s.NextHops {
		if !known[h.Key] {
			known[h.Key] = true
			sites = append(sites, api.Site{Key: h.Key, MailSuspended: h.Suspended, Recent: &api.SiteOutcomes{Configured: true, Listed: true}})
		}
	}
	return sites
}

// isFailing reports whether a destination for which mail is waiting cannot be used, whether or not it is suspended.
func isFailing(site *api.Site) bool {
	unsuspended := *site
	unsuspended.MailSuspended = false
	return sitestate.Of(&unsuspended) == sitestate.Failing
}

// siteIndex names destinations so that they can be told apart. The zero value knows no destination.
type siteIndex struct {
	// byName and byHost hold the keys of the destinations with each hostList and each host.
	byName, byHost map[string][]string
}

// indexSites returns an index of the destinations.
func indexSites(all []api.Site) siteIndex {
	index := siteIndex{byName: map[string][]string{}, byHost: map[string][]string{}}
	for i := range all {
		x := &all[i]
		name := hostList(x)
		index.byName[name] = append(index.byName[name], x.Key)
		for _, host := range x.Hosts {
			index.byHost[host] = append(index.byHost[host], x.Key)
		}
	}
	return index
}

// hasOtherKey reports whether keys includes a destination other than site.
func hasOtherKey(keys []string, site *api.Site) bool {
	return slices.ContainsFunc(keys, func(key string) bool { return key != site.Key })
}

// name returns a display name for a destination: its first two hosts, with their ports unless those are 25. If
// another destination has the same hosts, it adds the transport or, if that is the same too, all settings.
func (index siteIndex) name(site *api.Site) string {
	name := hostList(site)
	if !hasOtherKey(index.byName[name], site) {
		return name
	}
	transport := netutil.NextHopTransport(site.Key)
	if slices.ContainsFunc(index.byName[name], func(key string) bool { return key != site.Key && netutil.NextHopTransport(key) == transport }) {
		_, settings, _ := strings.Cut(site.Key, " ")
		return name + " (" + settings + ")"
	}
	return name + " (transport " + transport + ")"
}

// SiteName returns the display name for a name that may be the key of a destination.
func SiteName(name string) string {
	if !strings.Contains(name, " ") {
		return name
	}
	return hostList(&api.Site{Key: name})
}

// hostList formats the first two hosts of a destination.
func hostList(site *api.Site) string {
	// A key starts with the hosts, separated by "," or "|", up to the first space.
	first, _, _ := strings.Cut(site.Key, " ")
	if first == "accept" { // a transport without hosts
		return cmp.Or(strings.Join(site.Hosts, ", "), site.Key)
	}
	hosts := strings.FieldsFunc(first, func(r rune) bool { return r == ',' || r == '|' })
	for i := range hosts {
		hosts[i] = strings.TrimSuffix(hosts[i], ":25")
	}
	if len(hosts) > 2 {
		return strings.Join(hosts[:2], ", ") + ", …"
	}
	return strings.Join(hosts, ", ")
}

// sharesHost reports whether another destination has a host in common with site.
func (index siteIndex) sharesHost(site *api.Site) bool {
	return slices.ContainsFunc(site.Hosts, func(host string) bool { return hasOtherKey(index.byHost[host], site) })
}

// pageURL returns the path of a destination's page. It is named after the first host if that identifies the
// destination, and after the key if not.
func (index siteIndex) pageURL(site *api.Site) string {
	if len(site.Hosts) > 0 && site.Hosts[0] != "" && !strings.Contains(hostList(site), ":") && !index.sharesHost(site) {
		return SiteURL(site.Hosts[0])
	}
	return SiteURL(site.Key)
}

// link returns a link to a destination's page.
func (index siteIndex) link(site *api.Site) Piece {
	return NameLink(index.pageURL(site), index.name(site))
}

// SiteLink returns a link to a destination's page. others lists the destinations to distinguish it from.
func SiteLink(site *api.Site, others []api.Site) Piece { return indexSites(others).link(site) }

// waitingOf returns the waiting mail of a backlog, or nil. b may be nil.
func waitingOf(b *api.Backlog) *api.WaitingMail {
	if b == nil {
		return nil
	}
	return b.Waiting
}

// describeAmount returns a sentence such as "At least 1,200 messages wait", without a final period.
func describeAmount(a api.WaitingCount) string {
	text := a.Describe(FormatCount)
	return strings.ToUpper(text[:1]) + text[1:]
}

// backlogAgeNote says when a backlog was counted, or returns nil if that was less than five seconds ago.
func backlogAgeNote(c Clock, b *api.Backlog) Line {
	const fresh = 5 * time.Second
	if b == nil {
		return nil
	}
	asOf := b.AsOf
	if b.Waiting != nil {
		asOf = earlier(asOf, b.Waiting.AsOf)
	}
	if asOf == nil || c.Now.Sub(asOf.Time) < fresh {
		return nil
	}
	return NewLine(" Queued mail was counted at ", c.WithSeconds(asOf.Time), ".")
}

// unresponsiveNote names the nodes that did not respond, or returns nil if all did.
func (e SitesByNode) unresponsiveNote() Line {
	var all []Piece
	for _, node := range slices.Sorted(maps.Keys(e)) {
		if e[node] == nil {
			all = append(all, Piece{Text: node})
		}
	}
	switch len(all) {
	case 0:
		return nil
	case 1:
		return NewLine(all[0], " is not responding, so its data is missing.")
	}
	return NewLine(joinList(9, all), " are not responding, so their data is missing.")
}

// HasMatch reports whether any node has a matching destination.
func (e SitesByNode) HasMatch() bool { return len(e.merged().Sites) > 0 }

// MergeOverrides adds the suspensions from others to each node's state, and replaces its routing overrides with
// theirs.
func (e SitesByNode) MergeOverrides(others SitesByNode) {
	more := others.merged()
	for _, s := range e {
		if s != nil {
			s.Suspensions = append(slices.Clip(s.Suspensions), more.Suspensions...)
			s.Reroutes = more.Reroutes
		}
	}
}
