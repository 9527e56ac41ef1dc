package clustering

import (
	"context"
	"fmt"
	"strings"

	"quorumta/cmd/quorumta/console"
	"quorumta/internal/config"
	"quorumta/node/founding/setup"
)

type bootstrapCmd struct {
	Config  string   `help:"Configuration file of this node." type:"existingfile" default:"/etc/quorumta/quorumta.yaml"`
	Without []string `help:"Start the new cluster without waiting for these nodes, which can join later. Use this only if the cluster has never run." placeholder:"NODE"`
}

// Run prepares the node to bootstrap a new cluster at its next start.
func (c *bootstrapCmd) Run(_ context.Context, s console.Streams) error {
	f, err := config.Load(c.Config, "")
	if err != nil {
		return err
	}
	if err := setup.Bootstrap(f, c.Without); err != nil {
		return err
	}
	description := "with an empty queue"
	if len(c.Without) > 0 {
		description = "without " + strings.Join(c.Without, ", ")
	}
	_, err = fmt.Fprintf(s.Out, "Start or restart %s to bootstrap a new cluster %s.\n", f.Node, description)
	return err
}
