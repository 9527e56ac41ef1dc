package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/node/setup"
)

type bootstrapCmd struct {
	Config  string   `help:"Configuration file of this node." type:"existingfile" default:"/etc/quorumta/quorumta.yaml"`
	Without []string `help:"Start the new cluster without waiting for these nodes, which can join later. Use this only if the cluster has never run." placeholder:"NODE"`
	cli.EnsureFlag
	JSON bool `help:"Print the output as JSON." name:"json"`
}

// Run prepares the node to bootstrap a new cluster at its next start.
func (c *bootstrapCmd) Run(_ context.Context, s cli.Streams) error {
	f, err := config.Load(c.Config, "")
	if err != nil {
		return err
	}
	changed, err := setup.Bootstrap(f, c.Without)
	done := c.Ensure && errors.Is(err, setup.ErrBootstrapped)
	switch {
	case err != nil && !done:
		return err
	case c.JSON:
		return cli.PrintJSON(s.Out, cli.ResultIfChanged(changed))
	case done:
		_, err = fmt.Fprintln(s.Out, cli.UnchangedPrefix, f.Node, "has already bootstrapped its cluster")
		return err
	case !changed:
		fmt.Fprintln(s.Err, cli.UnchangedPrefix, f.Node, "is already prepared")
	}
	description := "with an empty queue"
	if len(c.Without) > 0 {
		description = "without " + strings.Join(c.Without, ", ")
	}
	_, err = fmt.Fprintf(s.Out, "Start or restart %s to bootstrap a new cluster %s.\n", f.Node, description)
	return err
}
