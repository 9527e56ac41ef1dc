package egress

import (
	"context"
	"fmt"
	"net"
	"net/netip"

	"github.com/pires/go-proxyproto"
)

// Proxy configures HAProxy's PROXY protocol on outbound connections.
type Proxy struct {
	// Version is 1 or 2; 0 disables the protocol.
	Version int
	// Server is a proxy that receives the connection and connects to the host from the source address in the
	// header. It is unset if the host reads the header itself.
	Server netip.AddrPort
}

// writeProxyHeader sends the PROXY header on a new connection.
func (cfg *Config) writeProxyHeader(ctx context.Context, nc net.Conn, to netip.AddrPort) error {
	h, err := cfg.proxyHeader(nc, to)
	if err != nil {
		return err
	}
	return withContext(ctx, nc, func() error {
		_, err := h.WriteTo(nc)
		return err
	})
}

// proxyHeader builds the PROXY header with the connection's source and destination addresses.
func (cfg *Config) proxyHeader(nc net.Conn, to netip.AddrPort) (*proxyproto.Header, error) {
	h := &proxyproto.Header{
		Version: byte(cfg.Proxy.Version), Command: proxyproto.PROXY, TransportProtocol: proxyproto.TCPv4,
		DestinationAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(to.Addr().Unmap(), to.Port())),
	}
	if !to.Addr().Unmap().Is4() {
		h.TransportProtocol = proxyproto.TCPv6
	}
	from, _ := nc.LocalAddr().(*net.TCPAddr)
	if from == nil {
		return nil, fmt.Errorf("cannot send the PROXY protocol header: %s is not a TCP connection", nc.LocalAddr())
	}
	source := from.AddrPort()
	if own := cfg.source(to.Addr()); cfg.Proxy.Server.IsValid() && own.IsValid() {
		source = netip.AddrPortFrom(own, source.Port())
	}
	if source.Addr().Unmap().Is4() != to.Addr().Unmap().Is4() {
		return nil, fmt.Errorf("cannot send the PROXY protocol header: no source address is configured with the same IP version as the destination %s", to.Addr())
	}
	h.SourceAddr = net.TCPAddrFromAddrPort(netip.AddrPortFrom(source.Addr().Unmap(), source.Port()))
	return h, nil
}
