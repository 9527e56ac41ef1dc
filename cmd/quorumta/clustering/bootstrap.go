package clustering

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"quorumta/cmd/quorumta/console"
	"quorumta/internal/config"
	"quorumta/node/founding/setup"
)

type bootstrapCmd struct {
	Config  string   `help:"Configuration file of this node." type:"existingfile" default:"/etc/quorumta/quorumta.yaml"`
	Without []string `help:"Start the new cluster without waiting for these nodes, which can join later. Use this only if the cluster has never run." placeholder:"NODE"`
	console.Repeatable
	JSON bool `help:"Print the output as JSON." name:"json"`
}

// Run prepares the node to bootstrap a new cluster at its next start.
func (c *bootstrapCmd) Run(_ context.Context, s console.Streams) error {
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
		return console.PrintJSON(s.Out, console.EffectIf(changed))
	case done:
		_, err = fmt.Fprintln(s.Out, console.Unchanged, f.Node, "has already bootstrapped its cluster")
		return err
	case !changed:
		fmt.Fprintln(s.Err, console.Unchanged, f.Node, "is already prepared")
	}
	description := "with an empty queue"
	if len(c.Without) > 0 {
		description = "without " + strings.Join(c.Without, ", ")
	}
	_, err = fmt.Fprintf(s.Out, "Start or restart %s to bootstrap a new cluster %s.\n", f.Node, description)
	return err
}
