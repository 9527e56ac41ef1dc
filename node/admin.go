package node

import (
	"context"

	"golang.org/x/sync/errgroup"
)

// serveAdmin serves the admin API until ctx ends, and the public queue listing socket if one is configured.
func (n *node) serveAdmin(ctx context.Context) error {
	path := n.file.Admin.Queue
	n.adminOptions.Guard = n.connectionGuard()
	if path == "" {
		return n.admin.Serve(ctx, n.adminOptions)
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return n.admin.Serve(ctx, n.adminOptions) })
	g.Go(func() error { return n.admin.ServePublic(ctx, path, n.connectionGuard()) })
	return g.Wait()
}
