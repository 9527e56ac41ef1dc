package main

import (
	"context"
	"fmt"

	"quorumta/cmd/quorumta/console"
	"quorumta/internal/admin/api"
)

// webCmd implements "quorumta web", which prints a login link for the web UI.
type viewCmd struct {
	console.Target
}

// Help implements kong.HelpProvider.
func (*viewCmd) Help() string {
	return "The link is valid for five minutes and grants the same role that you have. The web UI must be enabled with web.listen in the node's configuration."
}

// Run requests a login link for the web UI and prints it.
func (c *viewCmd) Run(ctx context.Context, s console.Streams) error {
	return console.Query(ctx, &c.Target, s, (*api.Client).View, func(l *api.ViewLink) error {
		_, err := fmt.Fprintln(s.Out, l.URL)
		return err
	})
}
