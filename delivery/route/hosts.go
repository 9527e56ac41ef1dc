package route

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"

	"quorumta/dns"
	"quorumta/security/tlspolicy"
)

const (
	// maxNames limits the host names looked up per target, as RFC 5321, section 5.1 allows.
	maxNames = 16
	// maxAddresses limits the addresses used per host.
	maxAddresses = 8
)

// endpoint is a host name and port before resolution.
type endpoint struct {
	name string
	port uint16
	// mx selects the name's mail exchangers instead of the name itself.
	mx bool
	// weight is the SRV weight.
	weight int
	// configured is set if the operator configured the name. It is then resolved the way the system would.
	configured bool
	// alias and template become the fields of the same names in Host.
	alias, template string
}

func (e endpoint) String() string {
	if e.mx {
		return e.name + ":" + strconv.Itoa(int(e.port)) + "/mx"
	}
	if strings.Contains(e.name, ":") {
		return "[" + e.name + "]:" + strconv.Itoa(int(e.port))
	}
	return e.name + ":" + strconv.Itoa(int(e.port))
}

// parseGroup parses a non-empty group of hosts with a default port.
func parseGroup(group []string, port uint16) ([]endpoint, error) {
	if len(group) == 0 {
		return nil, errors.New("a group in the router's host list is empty")
	}
	var endpoints []endpoint
	for _, text := range group {
		e, err := parseEndpoint(text, port)
		if err != nil {
			return nil, err
		}
		endpoints = append(endpoints, e)
	}
	return endpoints, nil
}

// parseEndpoint parses "name", "name:port", "192.0.2.1:25", "2001:db8::1", "[2001:db8::1]", "[2001:db8::1]:25",
// "name/mx" or "name:port/mx". port is the default port.
func parseEndpoint(text string, port uint16) (endpoint, error) {
	if len(text) > 3 && strings.EqualFold(text[len(text)-3:], "/mx") {
		e, err := parseEndpoint(text[:len(text)-3], port)
		if _, parseErr := netip.ParseAddr(e.name); err == nil && parseErr == nil {
			err = fmt.Errorf("host %q: an IP address cannot be used for an MX lookup", text)
		}
		e.mx = true
		return e, err
	}
	name := text
	portSuffix := ""
	switch {
	case strings.HasPrefix(text, "["):
		end := strings.IndexByte(text, ']')
		if end < 0 {
			return endpoint{}, fmt.Errorf("host %q: missing closing bracket", text)
		}
		name = text[1:end]
		portSuffix = text[end+1:]
		if _, err := netip.ParseAddr(name); err != nil {
			return endpoint{}, fmt.Errorf("host %q: expected an IP address in brackets; unlike in Postfix, a name needs none, so write %s", text, name+portSuffix)
		}
	case strings.Count(text, ":") == 1:
		colon := strings.IndexByte(text, ':')
		name = text[:colon]
		portSuffix = text[colon:]
	}
	if portSuffix != "" {
		n, err := strconv.ParseUint(strings.TrimPrefix(portSuffix, ":"), 10, 16)
		if err != nil || n == 0 || portSuffix[0] != ':' {
			return endpoint{}, fmt.Errorf("host %q: expected a port from 1 to 65535 after the colon", text)
		}
		port = uint16(n)
	}
	if addr, err := netip.ParseAddr(name); err == nil {
		return endpoint{name: unspecifiedToLoopback(addr).String(), port: port}, nil
	}
	// Validate the encoding first, because lowercasing replaces invalid bytes.
	isRelativeName := !strings.HasSuffix(name, ".")
	valid := utf8.ValidString(name)
	name = dns.Canonical(name)
	if !valid || strings.ContainsAny(name, " \t/@:,[]%") || strings.Contains("."+name+".", "..") {
		return endpoint{}, fmt.Errorf("host %q: expected name, name:port or [address]:port", text)
	}
	if addr, err := netip.ParseAddr(name); err == nil { // an IPv4 address with a trailing dot
		name = unspecifiedToLoopback(addr).String()
		isRelativeName = false
	}
	return endpoint{name: name, port: port, configured: isRelativeName}, nil
}

// unspecifiedToLoopback maps 0.0.0.0 and :: to the loopback address, as other programs interpret them.
func unspecifiedToLoopback(addr netip.Addr) netip.Addr {
	addr = addr.Unmap()
	switch addr {
	case netip.IPv4Unspecified():
		return netip.AddrFrom4([4]byte{127, 0, 0, 1})
	case netip.IPv6Unspecified():
		return netip.IPv6Loopback()
	}
	return addr
}

// routeByHosts routes to the router's configured hosts. Their problems say nothing about the recipient, so it
// is deferred unless an Action overrides that.
func (t *Table) routeByHosts(ctx context.Context, r *router) Decision {
	target := r.newTarget(r.key)
	target.Configured = true
	groups, secure, lookupErr := t.expandMX(ctx, r.groups)
	target.TLSRequirements.Secure = secure
	hosts, err := t.resolveHosts(ctx, groups)
	if err == nil {
		err = lookupErr
	}
	excluded := slices.ContainsFunc(hosts, r.HostOptions.excludes)
	hosts, ignored := r.HostOptions.dropIgnored(hosts)
	hosts, loop := t.dropOwnListeners(hosts)
	switch {
	case len(hosts) > 0:
		if slices.ContainsFunc(hosts, func(h Host) bool { return h.FromHostsFile }) {
			target.Key += " by /etc/hosts" // the same name in an MX record resolves differently
		}
		r.markVerified(hosts)
		target.Hosts = hosts
		return Decision{Kind: Deliver, Router: r.Name, Target: target}
	case errors.Is(err, dns.ErrTemporary):
		return r.HostOptions.Timeout.override(deferDecision(r.Name, "4.4.3", dns.FailureReason(err)+" for the hosts of router "+r.Name))
	case loop != "":
		return r.HostOptions.Self.override(deferDecision(r.Name, "4.4.6",
			"router "+r.Name+" would send the message back to this relay ("+loop+"); fix its configuration"))
	case excluded:
		return r.HostOptions.NotFound.override(deferDecision(r.Name, "4.3.5",
			"all hosts of router "+r.Name+" resolve to ignored addresses (ignore_target_hosts); fix its configuration"))
	case ignored:
		return r.HostOptions.NotFound.override(deferDecision(r.Name, "4.3.5",
			"all hosts of router "+r.Name+" resolve to ignored addresses; fix its configuration"))
	case r.Name == OverrideName:
		return deferDecision(r.Name, "4.3.5", "the host to which this mail was rerouted does not exist; reroute it again, or undo the reroute with --clear")
	}
	return r.HostOptions.NotFound.override(deferDecision(r.Name, "4.3.5", "no host of router "+r.Name+" exists; fix its configuration"))
}

// expandMX replaces each "name/mx" endpoint with the name's mail exchangers. The error explains missing hosts,
// as for resolveHosts. secure is false if any name came from MX records without DNSSEC; configured names need
// no validation (RFC 7672, section 2.2.3).
func (t *Table) expandMX(ctx context.Context, groups [][]endpoint) (all [][]endpoint, secure bool, reason error) {
	secure = true
	for _, group := range groups {
		if !slices.ContainsFunc(group, func(e endpoint) bool { return e.mx }) {
			all = append(all, group)
			continue
		}
		// Within a group, merge the exchangers of equal rank.
		var ranks [][]endpoint
		for _, e := range group {
			found := [][]endpoint{{e}}
			if e.mx {
				list, origin, err := t.resolver.LookupMX(ctx, e.name)
				secure = secure && (origin.Secure || errors.Is(err, dns.ErrNoData))
				switch {
				case errors.Is(err, dns.ErrNoData):
					found = [][]endpoint{{{name: e.name, port: e.port}}}
				case errors.Is(err, dns.ErrNotFound), errors.Is(err, dns.ErrNullMX):
					found = nil
				case err != nil:
					found = nil
					reason = temporaryDNSError(err)
				default:
					found = groupByPreference(list, e.port)
				}
				markExchangers(found, e)
			}
			for i, rank := range found {
				if i == len(ranks) {
					ranks = append(ranks, nil)
				}
				ranks[i] = append(ranks[i], rank...)
			}
		}
		all = append(all, ranks...)
	}
	return all, secure, reason
}

// markExchangers records in each endpoint that it is a mail exchanger of the configured endpoint of.
func markExchangers(ranks [][]endpoint, configured endpoint) {
	for _, rank := range ranks {
		for i := range rank {
			rank[i].alias = configured.name + "/mx"
			rank[i].template = configured.template
		}
	}
}

// newTarget returns a Target with the router's settings and no hosts.
func (r *Router) newTarget(key string) Target {
	return Target{
		Key: key, TLS: r.TLS, Transport: r.Transport, PropagateTrace: r.PropagateTrace,
		TLSRequirements: tlspolicy.Requirements{DANE: r.TLSRequirements.DANE},
	}
}

// localTarget returns the target for a transport without hosts. All of its mail forms one destination.
func localTarget(transport string) Target {
	return Target{Key: "accept " + transport, Transport: transport, Configured: true}
}

// siteKey returns the destination key for groups of hosts under the router's transport and TLS mode.
func siteKey(r *Router, groups [][]endpoint) string {
	var key strings.Builder
	for i, group := range groups {
		if i > 0 {
			key.WriteByte('|')
		}
		names := make([]string, len(group))
		for j, e := range group {
			names[j] = e.String()
		}
		slices.Sort(names)
		key.WriteString(strings.Join(names, ","))
	}
	fmt.Fprintf(&key, " %s %s", r.Transport, r.TLS)
	return key.String()
}

// resolveHosts looks up all hosts concurrently and returns their addresses in the order to try them. The
// error, from package dns, explains missing hosts. It is dns.ErrTemporary if any lookup may succeed later.
func (t *Table) resolveHosts(ctx context.Context, groups [][]endpoint) ([]Host, error) {
	type found struct {
		endpoint
		group int
		dns.HostResult
		err error
	}
	var list []found
	for i, group := range groups {
		shuffled := slices.Clone(group)
		t.shuffle(shuffled)
		for _, e := range shuffled {
			list = append(list, found{endpoint: e, group: i})
		}
	}
	list = list[:min(len(list), maxNames)]
	var lookups sync.WaitGroup
	for i := range list {
		f := &list[i]
		f.Name = f.name
		if addr, err := netip.ParseAddr(f.name); err == nil {
			f.Addrs = []netip.Addr{addr}
			continue
		}
		lookups.Go(func() {
			if f.configured {
				f.HostResult, f.err = t.resolver.LookupConfigured(ctx, f.name)
			} else {
				f.Addrs, _, f.err = t.resolver.LookupHost(ctx, f.name)
			}
		})
	}
	lookups.Wait()
	var hosts []Host
	var reason error
	for _, f := range list {
		switch {
		case f.err != nil && !errors.Is(f.err, dns.ErrNotFound) && !errors.Is(f.err, dns.ErrNoData):
			reason = temporaryDNSError(f.err)
		case reason == nil && len(f.Addrs) == 0:
			reason = dns.ErrNotFound
		}
		if f.Name != f.name {
			f.alias = f.name
		}
		for _, addr := range f.Addrs[:min(len(f.Addrs), maxAddresses)] {
			hosts = append(hosts, Host{
				Name: f.Name, Addr: addr.Unmap(), Port: f.port, Group: f.group, FromHostsFile: f.FromHostsFile, Alias: f.alias, Template: f.template,
			})
		}
	}
	return hosts, reason
}

// temporaryDNSError reduces err to dns.ErrTemporary, keeping only dns.ErrBogus.
func temporaryDNSError(err error) error {
	if errors.Is(err, dns.ErrBogus) {
		return fmt.Errorf("%w: %w", dns.ErrTemporary, dns.ErrBogus)
	}
	return dns.ErrTemporary
}

// dropOwnListeners removes the hosts that are listeners of this relay, so that the remaining hosts get the
// mail. loop describes the last one removed.
func (t *Table) dropOwnListeners(hosts []Host) (others []Host, loop string) {
	for _, h := range hosts {
		at := netip.AddrPortFrom(h.Addr, h.Port)
		if member, ok := t.ownListener(at); ok {
			loop = at.String() + " is a listener of " + member
			continue
		}
		others = append(others, h)
	}
	return others, loop
}

// shuffle puts hosts of equal preference in random order, using their weights if they have any.
func (t *Table) shuffle(list []endpoint) {
	if slices.ContainsFunc(list, func(e endpoint) bool { return e.weight > 0 }) {
		t.shuffleWeighted(list)
		return
	}
	for i := len(list) - 1; i > 0; i-- {
		j := t.random(i + 1)
		list[i], list[j] = list[j], list[i]
	}
}

// shuffleWeighted orders hosts randomly, choosing each next one with a probability proportional to its weight
// (RFC 2782).
func (t *Table) shuffleWeighted(list []endpoint) {
	for i := range list {
		total := 0
		for _, e := range list[i:] {
			total += e.weight
		}
		if total == 0 {
			return
		}
		j := i
		for n := t.random(total); n >= list[j].weight; j++ {
			n -= list[j].weight
		}
		list[i], list[j] = list[j], list[i]
	}
}
