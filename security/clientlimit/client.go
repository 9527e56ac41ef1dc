package clientlimit

import (
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"strings"

	"quorumta/internal/netutil"
)

// ConnKey returns the key that identifies the client of conn: its address as in AddrKey, or its user ID for a
// Unix socket. It returns "" if neither is available.
func ConnKey(conn net.Conn) string {
	if at, err := netip.ParseAddrPort(conn.RemoteAddr().String()); err == nil {
		return AddrKey(at.Addr())
	}
	if uid, ok := netutil.PeerUID(conn); ok {
		return "account " + strconv.FormatUint(uint64(uid), 10)
	}
	return ""
}

// AddrKey returns the client key for an address. IPv6 addresses are grouped by /64, because one machine can
// use the whole network.
func AddrKey(a netip.Addr) string {
	a = a.Unmap().WithZone("")
	if a.Is6() {
		if net, err := a.Prefix(64); err == nil {
			return net.String()
		}
	}
	return a.String()
}

// RequestAddr returns the client address of an HTTP request. A plaintext request from loopback is assumed to
// come from a local proxy, and the last X-Forwarded-For entry is used; the client may have forged earlier
// ones. It returns the zero Addr if the proxy gives no valid address.
func RequestAddr(r *http.Request) netip.Addr {
	at, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return netip.Addr{}
	}
	from := at.Addr().Unmap().WithZone("")
	if r.TLS != nil || !from.IsLoopback() {
		return from
	}
	lines := r.Header.Values("X-Forwarded-For")
	if len(lines) == 0 {
		return netip.Addr{}
	}
	all := lines[len(lines)-1]
	last := strings.TrimSpace(all[strings.LastIndexByte(all, ',')+1:])
	if at, err := netip.ParseAddrPort(last); err == nil { // some proxies add the port
		last = at.Addr().String()
	}
	client, err := netip.ParseAddr(strings.Trim(last, "[]"))
	if err != nil {
		return netip.Addr{}
	}
	return client.Unmap().WithZone("")
}
