// Package hopname interprets the keys of destinations and next hops.
//
// The key of a next hop is "HOSTS TRANSPORT TLS", or "accept TRANSPORT" for a transport without hosts. The key of a
// destination begins with that of its next hop, and continues with settings such as the login and the source address.
package hopname

import (
	"net"
	"slices"
	"strings"
)

// local is the first word in the key of a transport without hosts.
const local = "accept"

// Of returns the key of a destination's next hop.
func Of(key string) string {
	count := 3
	if strings.HasPrefix(key, local+" ") {
		count = 2
	}
	for i := range len(key) {
		if key[i] != ' ' {
			continue
		}
		count--
		if count == 0 {
			return key[:i]
		}
	}
	return key
}

// Hosts returns the hosts in a key as host:port, in order of preference.
func Hosts(key string) []string {
	list, _, _ := strings.Cut(key, " ")
	if list == local {
		return nil
	}
	hosts := strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == '|' })
	for i := range hosts {
		hosts[i] = strings.TrimSuffix(hosts[i], "/mx")
	}
	return hosts
}

// Transport returns the name of the transport in a key.
func Transport(key string) string {
	_, rest, _ := strings.Cut(key, " ")
	name, _, _ := strings.Cut(rest, " ")
	return name
}

// Label returns the hosts in a key as the configuration lists them, or the whole key of a transport without hosts.
func Label(key string) string {
	list, _, _ := strings.Cut(key, " ")
	if list == local {
		return Of(key)
	}
	return list
}

// HasHost reports whether a key contains host, which may have a port.
func HasHost(key, host string) bool {
	return slices.ContainsFunc(Hosts(key), func(h string) bool {
		name, _, err := net.SplitHostPort(h)
		return err == nil && (strings.EqualFold(name, strings.Trim(host, "[]")) || strings.EqualFold(h, host))
	})
}

// Matches reports whether name selects the next hop of a key. It may be another key, a Label, or a host with or
// without its port.
func Matches(key, name string) bool {
	if strings.Contains(name, " ") {
		return strings.EqualFold(Of(key), Of(name))
	}
	return strings.EqualFold(Label(key), name) || HasHost(key, name)
}
