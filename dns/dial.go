package dns

import (
	"context"
	"net"
)

// DialContext connects to host:port like a net.Dialer, trying the addresses from LookupHost in order.
func (r *Resolver) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	addrs, _, err := r.LookupHost(ctx, host)
	if err != nil {
		return nil, err
	}
	var d net.Dialer
	for _, addr := range addrs {
		var conn net.Conn
		conn, err = d.DialContext(ctx, network, net.JoinHostPort(addr.String(), port))
		if err == nil {
			return conn, nil
		}
	}
	return nil, err
}
