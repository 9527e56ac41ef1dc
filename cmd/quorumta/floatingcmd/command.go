package floatingcmd

import (
	"cmp"
	"context"
	"os"

	"quorumta/cmd/quorumta/cli"
)

// Command implements "quorumta cluster floating-address".
type Command struct {
	Address  string `arg:"" help:"Unused IPv4 address in the nodes' subnet."`
	RouterID *int   `help:"VRRP router ID, from 1 to 255. It must be the same on all nodes, and unique in the subnet. Default: the current one, or one derived from the address." name:"router-id" placeholder:"ID"`
	Force    bool   `help:"Continue even if another host responds at the address."`
	Config   string `help:"Configuration file of the local node. Default: /etc/quorumta/quorumta.yaml." type:"existingfile"`
	JSON     bool   `help:"Print the output as JSON." name:"json"`
}

// Run sets up keepalived for the node that is running on this machine.
func (c *Command) Run(ctx context.Context, streams cli.Streams) error {
	if os.Geteuid() != 0 {
		return usageErrorf("only root can set up keepalived; use sudo")
	}
	s, err := Prepare(ctx, Request{Address: c.Address, RouterID: c.RouterID, Force: c.Force})
	if err != nil {
		return err
	}
	if err := s.LoadNode(ctx, cmp.Or(c.Config, cli.DefaultConfig)); err != nil {
		return err
	}
	if err := s.CheckUnused(ctx); err != nil {
		return err
	}
	progress := streams
	if c.JSON {
		progress.Out = streams.Err
	}
	changed, err := s.Install(ctx, progress)
	if err != nil || !c.JSON {
		return err
	}
	return cli.PrintJSON(streams.Out, cli.ResultIfChanged(changed))
}
