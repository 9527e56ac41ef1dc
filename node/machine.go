package node

import (
	"context"
	"net"
	"net/netip"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster"
	"quorumta/delivery/egress"
	"quorumta/internal/keepalived"
)

// machine replaces the network and the disk of a node, so that tests can run it in virtual time. The zero value
// uses those of the operating system.
type machine struct {
	// network carries the cluster's traffic, SMTP and alert notifications.
	network cluster.Network
	// disk holds the logs and states of the shards.
	disk vfs.FS
	// keepalivedFile is the path of keepalived.conf, and addresses lists those of the interfaces.
	keepalivedFile string
	addresses      func() ([]keepalived.LocalAddress, error)
}

// listen opens a TCP port.
func (m machine) listen(address string) (net.Listener, error) {
	if m.network == nil {
		return net.Listen("tcp", address)
	}
	return m.network.Listen(address)
}

// nextHopDialer returns the dialer for outbound mail, or nil for the default.
func (m machine) nextHopDialer() egress.Dialer {
	if m.network == nil {
		return nil
	}
	return func(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
		return m.network.Dial(ctx, to.String())
	}
}
