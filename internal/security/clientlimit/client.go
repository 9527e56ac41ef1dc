package clientlimit

import (
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"syscall"
)

// Of is the client of a connection.
func Of(conn net.Conn) string {
	if at, err := netip.ParseAddrPort(conn.RemoteAddr().String()); err == nil {
		return At(at.Addr())
	}
	c, ok := conn.(syscall.Conn)
	if !ok {
		return ""
	}
	raw, err := c.SyscallConn()
	if err != nil {
		return ""
	}
	name := ""
	_ = raw.Control(func(fd uintptr) {
		if who, err := syscall.GetsockoptUcred(int(fd), syscall.SOL_SOCKET, syscall.SO_PEERCRED); err == nil {
			name = "account " + strconv.FormatUint(uint64(who.Uid), 10)
		}
	})
	return name
}

// At is the client with an address: a machine has all addresses of an IPv6 network.
func At(a netip.Addr) string {
	a = a.Unmap().WithZone("")
	if a.Is6() {
		if net, err := a.Prefix(64); err == nil {
			return net.String()
		}
	}
	return a.String()
}

// Asking is the address of who asks. A proxy on this machine comes in the clear, and adds the client to
// X-Forwarded-For at its end: what stands before that a client may have written. It is the zero Addr
// where a proxy does not say.
func Asking(r *http.Request) netip.Addr {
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
	if at, err := netip.ParseAddrPort(last); err == nil { // some add the port
		last = at.Addr().String()
	}
	client, err := netip.ParseAddr(strings.Trim(last, "[]"))
	if err != nil {
		return netip.Addr{}
	}
	return client.Unmap().WithZone("")
}
