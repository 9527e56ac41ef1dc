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
	return "The link holds for five minutes, and lets its reader do what the caller may do. The configuration turns the view on: view: {listen: …}."
}

// Run prints a link.
func (c *viewCmd) Run(ctx context.Context, s console.Streams) error {
	return console.Query(ctx, &c.Target, s, (*api.Client).View, func(l *api.ViewLink) error {
		_, err := fmt.Fprintln(s.Out, l.URL)
		return err
	})
}
