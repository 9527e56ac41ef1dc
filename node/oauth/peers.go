package oauth

import (
	"context"
	"time"

	"quorumta/delivery/egress"
	"quorumta/internal/rpc"
)

// callSerial returns the Serial of the newest record that a node has in the named store, even if the cluster lacks it.
const callSerial rpc.Method[string, uint64] = "oauth.serial"

// peerTimeout limits the wait for the responses to callSerial.
const peerTimeout = 2 * time.Second

// Handlers returns the RPCs that the other nodes call.
func (k *Manager) Handlers() rpc.Handlers {
	handlers := rpc.Handlers{}
	callSerial.Handle(handlers, k.serveSerial)
	return handlers
}

func (k *Manager) serveSerial(_ context.Context, store string) (serial uint64, err error) {
	for _, c := range k.currentClients() {
		if s, _ := c.currentStatus(); s.store == store {
			serial = max(serial, s.Serial)
		}
	}
	return serial, nil
}

// askForNewerToken reports whether another node is about to store a successor of the cluster's refresh token, as the
// last node does after survival mode. A server may revoke the successor if the replaced token is used again. The
// other node gets as long as the holder of a lease, because it may be unable to reach the leader.
func (c *client) askForNewerToken(ctx context.Context) bool {
	if c.settings.Grant != egress.GrantRefreshToken || c.o.Others == nil {
		return false
	}
	results := callSerial.CallAll(ctx, c.o.Call, c.o.Others(), peerTimeout, c.store.name)
	var newest uint64
	for _, serial := range rpc.Responses(results) {
		newest = max(newest, serial)
	}
	if newest != c.awaitedSerial {
		c.awaitedSerial = newest
		c.awaitedSince = time.Now()
	}
	return newest > c.store.committed.Serial && time.Since(c.awaitedSince) < leaseDuration
}
