package clustercmd

import (
	"context"
	"time"

	"quorumta/cmd/quorumta/cli"
	"quorumta/internal/formatversion"
	"quorumta/internal/version"
	"quorumta/node/rollout"
	"quorumta/node/setup"
)

type joinCmd struct {
	Config string        `help:"Configuration file of the node that is rejoining." type:"existingfile" default:"/etc/quorumta/quorumta.yaml"`
	Wait   time.Duration `help:"Maximum time to wait for the cluster to admit the node." default:"30s"`
	cli.EnsureFlag
	JSON               bool `help:"Print the output as JSON." name:"json"`
	IgnoreMissingFiles bool `help:"Join even if this machine lacks keys, tables or other files that the configuration needs."`
}

// Run asks the cluster to readmit a node that has lost its data directory.
func (c *joinCmd) Run(ctx context.Context, s cli.Streams) error {
	f, err := setup.LoadWithoutPushedFiles(c.Config)
	if err != nil {
		return err
	}
	before, err := setup.ReadAdmission(f)
	if c.Ensure && err != nil {
		return err
	}
	if c.Ensure && before != nil {
		return cli.PrintJoinResult(s, before, false, c.JSON)
	}
	ctx, cancel := context.WithTimeout(ctx, c.Wait)
	defer cancel()
	var a *setup.Admission
	if c.IgnoreMissingFiles {
		a, err = setup.Rejoin(ctx, f, version.String(), formatversion.Newest)
	} else {
		a, err = setup.RejoinIfComplete(ctx, f, version.String(), formatversion.Newest, rollout.AbsentFiles(f))
	}
	if err != nil {
		return err
	}
	return cli.PrintJoinResult(s, a, before == nil, c.JSON)
}
