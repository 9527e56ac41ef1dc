package presenter

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"quorumta/internal/admin/api"
)

// SitesByNode maps node names to their destination state. The value is nil for a node that did not respond.
type SitesByNode map[string]*api.Sites

// merged combines the state of all nodes, as api.MergeSites does.
func (e SitesByNode) merged() *api.Sites {
	out := &api.Sites{Sites: api.MergeSites(e)}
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
		if len(out.Throttles) == 0 {
			out.Throttles = s.Throttles
		}
	}
	return out
}

// isFailing reports whether no session can be opened with a destination for which mail is waiting.
func isFailing(x *api.Site) bool {
	return (x.Suspended != nil || x.Failing != nil) && (x.Recent == nil || !x.Recent.Stale)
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

// hasOtherKey reports whether keys includes a destination other than x.
func hasOtherKey(keys []string, x *api.Site) bool {
	return slices.ContainsFunc(keys, func(key string) bool { return key != x.Key })
}

// name returns a display name for a destination: its first two hosts, with their ports unless those are
// 25. If another destination has the same name, it returns the whole key.
func (index siteIndex) name(x *api.Site) string {
	name := hostList(x)
	if hasOtherKey(index.byName[name], x) {
		return x.Key
	}
	return name
}

// hostList formats the first two hosts of a destination.
func hostList(x *api.Site) string {
	first, _, _ := strings.Cut(x.Key, " ")
	if first == "accept" { // a transport without hosts
		return cmp.Or(strings.Join(x.Hosts, ", "), x.Key)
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

// sharesHost reports whether another destination has a host in common with x.
func (index siteIndex) sharesHost(x *api.Site) bool {
	return slices.ContainsFunc(x.Hosts, func(host string) bool { return hasOtherKey(index.byHost[host], x) })
}

// page returns the path of a destination's page. It is named after the first host if that identifies the
// destination, and after the key if not.
func (index siteIndex) page(x *api.Site) string {
	if len(x.Hosts) > 0 && x.Hosts[0] != "" && !strings.Contains(hostList(x), ":") && !index.sharesHost(x) {
		return SiteURL(x.Hosts[0])
	}
	return SiteURL(x.Key)
}

// link returns a link to a destination's page.
func (index siteIndex) link(x *api.Site) Piece { return NameLink(index.page(x), index.name(x)) }

// SiteLink returns a link to a destination's page. others lists the destinations to distinguish it from.
func SiteLink(x *api.Site, others []api.Site) Piece { return indexSites(others).link(x) }

// queuedRecipients returns the number of queued recipients whose domain was last attempted at x. It returns 0
// if that is unknown or less than x's active queue.
func queuedRecipients(x *api.Site, all []api.Site, b *api.Backlog) (recipients uint64) {
	for _, w := range waitingAt(x, all, b) {
		recipients += uint64(w.Recipients)
	}
	if recipients < uint64(x.Waiting) {
		return 0
	}
	return recipients
}

// waitingAt returns the domains of a backlog, which may be nil, that were last attempted at x. If several
// destinations share a host, a domain belongs to the one that has given its reply, or else to the one that is
// not failing.
func waitingAt(x *api.Site, all []api.Site, b *api.Backlog) (domains []api.DomainBacklog) {
	if b == nil {
		return nil
	}
	for _, w := range b.Domains {
		if !mayHaveDeferred(x, &w) {
			continue
		}
		var matching []api.Site
		for i := range all {
			if mayHaveDeferred(&all[i], &w) {
				matching = append(matching, all[i])
			}
		}
		if len(matching) > 1 {
			hasReply := slices.ContainsFunc(matching, func(s api.Site) bool { return hasFailedWith(&s, w.Reply) })
			matching = slices.DeleteFunc(matching, func(s api.Site) bool { return hasReply && !hasFailedWith(&s, w.Reply) || !hasReply && isFailing(&s) })
		}
		if len(matching) > 1 { // several have given the same reply
			matching = slices.DeleteFunc(matching, func(s api.Site) bool { return s.Recent == nil || !slices.Contains(s.Recent.Domains, w.Domain) })
		}
		if len(matching) == 1 && matching[0].Key == x.Key {
			domains = append(domains, w)
		}
	}
	return domains
}

// remotePort matches the remote address in the text of a network error, and captures its port.
var remotePort = regexp.MustCompile(`\btcp \S+:(\d+):`)

// mayHaveDeferred reports whether a domain's last attempt may have been at x. The host alone does not show that:
// the backlog has no ports, and after a restart no node may know the destination that was tried.
func mayHaveDeferred(x *api.Site, w *api.DomainBacklog) bool {
	if !slices.Contains(x.Hosts, w.Host) {
		return false
	}
	replied := code.MatchString(w.Reply)
	switch port := remotePort.FindStringSubmatch(w.Reply); {
	case hasFailedWith(x, w.Reply):
		return true
	case !replied && port != nil && !usesPort(x, port[1]):
		return false
	case x.Recent == nil || !x.IsProblem():
		return true
	}
	return slices.Contains(x.Recent.Domains, w.Domain) || !replied && isFailing(x) && x.Recent.Error == w.Error
}

// usesPort reports whether one of a destination's hosts has the port.
func usesPort(x *api.Site, port string) bool {
	hosts, _, _ := strings.Cut(x.Key, " ")
	return slices.ContainsFunc(strings.FieldsFunc(hosts, func(r rune) bool { return r == ',' || r == '|' }), func(host string) bool {
		return strings.HasSuffix(strings.TrimSuffix(host, "/mx"), ":"+port)
	})
}

// hasFailedWith reports whether a destination has recently failed with this reply or a similar one.
func hasFailedWith(x *api.Site, reply string) bool {
	return reply != "" && isFailing(x) && strings.HasSuffix(x.Reason, reply) ||
		x.Recent != nil && slices.ContainsFunc(x.Recent.Replies, func(r api.SiteReply) bool { return api.SimilarReplies(r.Reply, reply) })
}

// backlogAgeNote says when a backlog was counted, or returns nil if that was less than five seconds ago.
func backlogAgeNote(c Clock, b *api.Backlog) Line {
	const fresh = 5 * time.Second
	if b == nil || b.AsOf == nil || c.Now.Sub(b.AsOf.Time) < fresh {
		return nil
	}
	return Of(" Recipients were counted at ", c.WithSeconds(b.AsOf.Time), ".")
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
		return Of(all[0], " is not responding, so its data is missing.")
	}
	return Of(joinList(9, all), " are not responding, so their data is missing.")
}

// HasMatch reports whether any node has a matching destination.
func (e SitesByNode) HasMatch() bool { return len(e.merged().Sites) > 0 }

// MergeOverrides adds the suspensions from others to each node's state, and replaces its routing overrides with
// theirs.
func (e SitesByNode) MergeOverrides(others SitesByNode) {
	more := others.merged()
	for _, s := range e {
		if s != nil {
			s.Suspensions, s.Reroutes = append(s.Suspensions, more.Suspensions...), more.Reroutes
		}
	}
}
