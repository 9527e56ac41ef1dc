package node

import (
	"context"
)

// serveAdmin serves the admin API until ctx ends. It calls listening once its socket and port are open.
func (n *node) serveAdmin(ctx context.Context, listening func()) error {
	n.adminOptions.Guard = n.connectionGuard()
	n.adminOptions.Listening = listening
	return n.admin.Serve(ctx, n.adminOptions)
}

// serveMailq serves the public queue listing socket, if one is configured, until ctx ends. It calls listening once
// the socket is open.
func (n *node) serveMailq(ctx context.Context, listening func()) error {
	if n.startConfig.Admin.QueueSocket == "" {
		return nil
	}
	return n.admin.ServePublic(ctx, n.startConfig.Admin.QueueSocket, n.connectionGuard(), listening)
}
