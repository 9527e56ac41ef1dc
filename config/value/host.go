package value

import (
	"errors"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"quorumta/internal/lazyregexp"
)

var domainName = lazyregexp.New(`^([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.)*[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)

// IsHostName reports whether s is a valid host or domain name.
func IsHostName(s string) bool { return len(s) <= 253 && domainName.MatchString(strings.ToLower(s)) }

// CheckHost returns an error unless s is a host name or IP address with an optional port.
func CheckHost(s string) error {
	host := s
	if _, err := netip.ParseAddr(s); err == nil {
		return nil
	}
	if h, port, err := net.SplitHostPort(s); err == nil {
		if n, err := strconv.Atoi(port); err != nil || n < 1 || n > 65535 {
			return errors.New("the port must be between 1 and 65535")
		}
		host = h
	}
	if _, err := netip.ParseAddr(host); err == nil {
		return nil
	}
	if !IsHostName(strings.TrimSuffix(host, ".")) {
		return errors.New("use HOST, HOST:PORT, an IP address or [IPv6]:PORT")
	}
	return nil
}
