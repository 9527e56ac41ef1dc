package netutil

import (
	"net"
	"slices"
	"strings"
)

// hostlessPrefix is the first word in the key of a transport without hosts.
const hostlessPrefix = "accept"

// NextHopKey returns the part of a destination's key that identifies its next hop: the first three words, or the first
// two for a transport without hosts.
func NextHopKey(key string) string {
	wordsLeft := 3
	if strings.HasPrefix(key, hostlessPrefix+" ") {
		wordsLeft = 2
	}
	for i := range len(key) {
		if key[i] != ' ' {
			continue
		}
		wordsLeft--
		if wordsLeft == 0 {
			return key[:i]
		}
	}
	return key
}

// NextHopHosts returns the hosts in a key as host:port, in order of preference.
func NextHopHosts(key string) []string {
	list, _, _ := strings.Cut(key, " ")
	if list == hostlessPrefix {
		return nil
	}
	hosts := strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == '|' })
	for i := range hosts {
		hosts[i] = strings.TrimSuffix(hosts[i], "/mx")
	}
	return hosts
}

// NextHopTransport returns the name of the transport in a key.
func NextHopTransport(key string) string {
	_, rest, _ := strings.Cut(key, " ")
	name, _, _ := strings.Cut(rest, " ")
	return name
}

// NextHopLabel returns the hosts in a key as the configuration lists them, or the whole key of a transport without hosts.
func NextHopLabel(key string) string {
	list, _, _ := strings.Cut(key, " ")
	if list == hostlessPrefix {
		return NextHopKey(key)
	}
	return list
}

// NextHopHasHost reports whether a key contains host, which may have a port.
func NextHopHasHost(key, host string) bool {
	return slices.ContainsFunc(NextHopHosts(key), func(h string) bool {
		name, _, err := net.SplitHostPort(h)
		return err == nil && (strings.EqualFold(name, strings.Trim(host, "[]")) || strings.EqualFold(h, host))
	})
}

// NextHopMatches reports whether name selects the next hop of a key. It may be another key, a NextHopLabel, or a host with or
// without its port.
func NextHopMatches(key, name string) bool {
	if strings.Contains(name, " ") {
		return strings.EqualFold(NextHopKey(key), NextHopKey(name))
	}
	return strings.EqualFold(NextHopLabel(key), name) || NextHopHasHost(key, name)
}
