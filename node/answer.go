package node

import (
	"context"

	"golang.org/x/sync/errgroup"
)

// serveAdmin serves the admin API until ctx ends, and the public queue listing socket if one is configured.
func (n *node) serveAdministrators(ctx context.Context) error {
	path := n.file.Admin.Queue
	n.adminTo.Guard = n.ports()
	if path == "" {
		return n.admin.Serve(ctx, n.adminTo)
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return n.admin.Serve(ctx, n.adminTo) })
	g.Go(func() error { return n.admin.ServeEverybody(ctx, path, n.ports()) })
	return g.Wait()
}
