package main

import (
	"context"
	"fmt"

	"quorumta/cmd/quorumta/console"
	"quorumta/internal/admin/api"
)

// viewCmd lets somebody into the view.
type viewCmd struct {
	console.Target
}

// Help is the command's.
func (*viewCmd) Help() string {
	return "The link is valid for five minutes and grants the same role that you have. The web UI must be enabled with web.listen in the node's configuration."
}

// Run prints a link.
func (c *viewCmd) Run(ctx context.Context, s console.Streams) error {
	return console.Query(ctx, &c.Target, s, (*api.Client).View, func(l *api.ViewLink) error {
		_, err := fmt.Fprintln(s.Out, l.URL)
		return err
	})
}
