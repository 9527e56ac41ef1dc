package config

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// normalizeWildcardAddresses rewrites listen addresses of the form "*:25", which other programs use, to ":25".
func (f *File) normalizeWildcardAddresses() {
	all := []*string{&f.Cluster.Listen, &f.Admin.Listen, &f.Admin.Metrics, &f.TLS.ACME.HTTP, &f.TLS.ACME.TLS}
	for i := range f.Listeners {
		all = append(all, &f.Listeners[i].Address)
	}
	for _, a := range all {
		if port, ok := strings.CutPrefix(*a, "*:"); ok {
			*a = ":" + port
		}
	}
}

// stripHostBrackets rewrites router hosts of the form "[mail.example]:587" to "mail.example:587". In Postfix
// the brackets disable the MX lookup, which is already the default here.
func (f *File) stripHostBrackets() {
	for i := range f.Routers {
		r := &f.Routers[i]
		// Capping the slice keeps append from writing into r.Hosts. The groups themselves are edited in place.
		groups := append(r.Hosts[:len(r.Hosts):len(r.Hosts)], r.Fallback)
		for _, upstream := range r.Upstreams {
			groups = append(groups, upstream.Hosts...)
		}
		for _, group := range groups {
			for j, host := range group {
				name, port, ok := strings.Cut(strings.TrimPrefix(host, "["), "]")
				// An IPv6 address keeps its brackets.
				if ok && host[0] == '[' && !strings.Contains(name, ":") && !HasExpression(host) {
					group[j] = name + port
				}
			}
		}
	}
}

// maxSocketPathBytes is the maximum length of a Unix socket path in bytes (unix(7)).
const maxSocketPathBytes = 107

// checkSocketPathLengths reports admin and LMTP socket paths that exceed maxSocketPathBytes.
func (c *checker) checkSocketPathLengths() {
	paths := map[string]string{"admin.socket": c.file.Admin.Socket, "admin.queue": c.file.Admin.QueueSocket}
	for i, t := range c.file.Transports {
		if t.LMTP != nil {
			paths["transports["+strconv.Itoa(i)+"].lmtp.socket"] = t.LMTP.Socket
		}
	}
	for path, name := range paths {
		if len(name) > maxSocketPathBytes {
			c.errorAt(path, fmt.Sprintf("socket path %s is too long (%d bytes, maximum %d)", name, len(name), maxSocketPathBytes),
				"use a shorter directory, such as /run/quorumta")
		}
	}
}

// checkPortConflicts reports listen addresses that conflict with each other.
func (c *checker) checkPortConflicts() {
	type port struct{ path, address string }
	f := c.file
	ports := []port{
		{"cluster.listen", f.Cluster.Listen}, {"admin.listen", f.Admin.Listen}, {"admin.metrics", f.Admin.Metrics},
		{"tls.acme.http", f.TLS.ACME.HTTP}, {"tls.acme.tls", f.TLS.ACME.TLS},
	}
	for i, l := range f.Listeners {
		if !f.skipsListener(l) {
			ports = append(ports, port{"listeners[" + strconv.Itoa(i) + "].address", l.Address})
		}
	}
	for i, p := range ports {
		if j := slices.IndexFunc(ports[:i], func(q port) bool { return addressesConflict(p.address, q.address) }); j >= 0 {
			c.errorAt(p.path, p.address+" is already used by "+ports[j].path+" ("+ports[j].address+")", "choose another port")
		}
	}
}

// addressesConflict reports whether two listen addresses cannot both be bound.
func addressesConflict(a, b string) bool {
	host, port, err := net.SplitHostPort(a)
	otherHost, otherPort, splitErr := net.SplitHostPort(b)
	if strings.HasPrefix(a, "/") {
		return a == b
	}
	if err != nil || splitErr != nil || port != otherPort || port == "0" {
		return false
	}
	isWildcard := func(host string) bool {
		addr, err := netip.ParseAddr(host)
		return host == "" || (err == nil && addr.IsUnspecified())
	}
	return host == otherHost || isWildcard(host) || isWildcard(otherHost)
}
