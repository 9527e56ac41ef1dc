package keepalived

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"strings"
)

// SMTPPort is the port at which clients expect mail to be accepted.
const SMTPPort = "25"

// LocalAddress is an address of this machine, with the prefix length of its subnet.
type LocalAddress struct {
	netip.Prefix
	Interface string
	Flags     net.Flags
}

// CarriesVRRP reports whether keepalived can use the address to reach the other nodes of its subnet.
func (l LocalAddress) CarriesVRRP() bool {
	const required = net.FlagUp | net.FlagMulticast
	return l.Flags&required == required && l.Addr().Is4() && !l.IsSingleIP()
}

// LocalAddresses returns the addresses of all interfaces.
func LocalAddresses() ([]LocalAddress, error) {
	devices, err := net.Interfaces()
	if err != nil {
		return nil, fmt.Errorf("cannot list the network interfaces: %w", err)
	}
	var all []LocalAddress
	for _, device := range devices {
		addresses, err := device.Addrs()
		if err != nil {
			return nil, fmt.Errorf("cannot list the addresses of %s: %w", device.Name, err)
		}
		for _, address := range addresses {
			if prefix, err := netip.ParsePrefix(address.String()); err == nil {
				all = append(all, LocalAddress{prefix, device.Name, device.Flags})
			}
		}
	}
	return all, nil
}

// IsWildcard reports whether a socket that is bound to host listens on all addresses.
func IsWildcard(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }

// ListenerPort returns the port at which one of the listeners accepts mail for the floating address, preferably
// SMTPPort, or "" if none does.
func ListenerPort(listeners []string, address netip.Addr) (found string) {
	for _, listener := range listeners {
		host, port, err := net.SplitHostPort(listener)
		matches := err == nil && (IsWildcard(host) || host == address.String())
		if host == "systemd" || (matches && port == SMTPPort) { // the package's socket unit has the default port
			return SMTPPort
		}
		if matches {
			found = cmp.Or(found, port)
		}
	}
	return found
}

// HealthCheckReaches reports whether the health check connects to a node whose admin.metrics is listen.
func (s Settings) HealthCheckReaches(listen string) bool {
	host, port, err := net.SplitHostPort(listen)
	checkedHost, checkedPort, _ := net.SplitHostPort(s.Metrics)
	if err != nil || port != checkedPort {
		return false
	}
	return IsWildcard(host) || canonicalHost(host) == canonicalHost(checkedHost)
}

// canonicalHost returns one spelling for the hosts that lead a client to the same local address.
func canonicalHost(host string) string {
	if host == "0.0.0.0" || strings.EqualFold(host, "localhost") {
		return "127.0.0.1"
	}
	if ip := net.ParseIP(host); ip != nil {
		return ip.String()
	}
	return strings.ToLower(host)
}
