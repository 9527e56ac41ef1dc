package main

import (
	"context"
	"fmt"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
)

// webCmd implements "quorumta web", which prints a login link for the web UI.
type webCmd struct {
	cli.Target
}

// Help implements kong.HelpProvider.
func (*webCmd) Help() string {
	return "The link is valid for five minutes and grants the same role that you have. The web UI must be enabled with the \"web.listen\" setting in the node's configuration."
}

// Run requests a login link for the web UI and prints it.
func (c *webCmd) Run(ctx context.Context, s cli.Streams) error {
	request := cli.Request(api.ProcWebLink, struct{}{})
	return cli.RunQuery(ctx, &c.Target, s, request, func(l *api.WebLink) error {
		_, err := fmt.Fprintln(s.Out, l.URL)
		return err
	})
}
