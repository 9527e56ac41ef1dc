package egress

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"time"
)

// Dialer opens a connection to an address.
type Dialer func(ctx context.Context, to netip.AddrPort) (net.Conn, error)

// Dial connects to an address using the source address, SOCKS servers and PROXY protocol settings of cfg. It
// uses the system dialer if cfg is nil or needs no socket options.
func (cfg *Config) Dial(ctx context.Context, to netip.AddrPort, system Dialer) (net.Conn, error) {
	if cfg == nil {
		return system(ctx, to)
	}
	target := to
	if cfg.Proxy.Server.IsValid() {
		target = cfg.Proxy.Server
	}
	nc, err := cfg.dialViaSocks(ctx, target, system)
	if err != nil || cfg.Proxy.Version == 0 {
		return nc, err
	}
	if err := cfg.writeProxyHeader(ctx, nc, to); err != nil {
		_ = nc.Close()
		return nil, err
	}
	return nc, nil
}

// dialViaSocks connects to an address through the first SOCKS server that succeeds, or directly if none is
// configured.
func (cfg *Config) dialViaSocks(ctx context.Context, to netip.AddrPort, system Dialer) (net.Conn, error) {
	if len(cfg.Socks) == 0 {
		return cfg.dialDirect(ctx, to, system)
	}
	var last error
	for _, i := range weightedShuffle(cfg.Socks) {
		server := &cfg.Socks[i]
		nc, err := cfg.dialDirect(ctx, server.Server, system)
		if err != nil {
			last = fmt.Errorf("SOCKS server %s: %w", server.Server, err)
			continue
		}
		err = withContext(ctx, nc, func() error { return server.connect(nc, to) })
		if err == nil {
			return nc, nil
		}
		_ = nc.Close()
		last = fmt.Errorf("via SOCKS server %s: %w", server.Server, err)
		if ctx.Err() != nil {
			break
		}
	}
	return nil, last
}

// dialDirect opens a TCP connection, bound to the configured source address if there is one.
func (cfg *Config) dialDirect(ctx context.Context, to netip.AddrPort, system Dialer) (net.Conn, error) {
	source := cfg.source(to.Addr())
	if cfg.Proxy.Server.IsValid() { // the source address belongs to the proxy
		source = netip.Addr{}
	}
	if !source.IsValid() && !cfg.DisableKeepAlive {
		return system(ctx, to)
	}
	d := net.Dialer{}
	if source.IsValid() {
		d.LocalAddr = net.TCPAddrFromAddrPort(netip.AddrPortFrom(source, 0))
	}
	if cfg.DisableKeepAlive {
		d.KeepAlive = -1
	}
	return d.DialContext(ctx, "tcp", to.String())
}

// withContext runs do, and interrupts its I/O on nc if ctx is canceled.
func withContext(ctx context.Context, nc net.Conn, do func() error) error {
	stop := context.AfterFunc(ctx, func() { _ = nc.SetDeadline(time.Unix(1, 0)) })
	err := do()
	if !stop() && err == nil { // the deadline has been set, or is about to be
		err = context.Cause(ctx)
	}
	return err
}

// Origin identifies the configured source addresses and proxy, which other nodes may share. It is "" if the system
// chooses the address, or cfg is nil.
func (cfg *Config) Origin() (origin string) {
	if cfg == nil {
		return ""
	}
	addresses := []netip.Addr{cfg.Source4, cfg.Source6}
	if cfg.Settings != nil {
		addresses = append(addresses, cfg.Proxy.Server.Addr())
	}
	for _, a := range addresses {
		if a.IsValid() && !a.IsUnspecified() {
			origin += a.String() + " "
		}
	}
	return origin
}
