package main

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"syscall"

	"quorumta/node"
)

// serveCmd runs one node.
type serveCmd struct {
	Config string `help:"Configuration file of the node." type:"existingfile" default:"/etc/quorumta/quorumta.yaml"`
	Node   string `help:"Node to use if the configuration file defines several nodes. Default: the value of the file's \"node\" setting."`
}

// Help implements kong.HelpProvider.
func (*serveCmd) Help() string {
	return "SIGHUP reloads the configuration. SIGTERM drains the node: it transfers its shard leadership, finishes deliveries in progress and exits."
}

// Run runs the node until SIGTERM has drained it.
func (c *serveCmd) Run(ctx context.Context, s streams) error {
	hup := make(chan os.Signal, 1)
	signal.Notify(hup, syscall.SIGHUP)
	defer signal.Stop(hup)
	// Who reads the log may end before the node. That is an error of a write then, and
	// not the node's end.
	broken := make(chan os.Signal, 1)
	signal.Notify(broken, syscall.SIGPIPE)
	defer signal.Stop(broken)
	err := node.Serve(ctx, c.Config, c.Node, version(), hup, s.Err)
	if errors.Is(err, node.ErrPrinted) {
		return errSaid
	}
	return err
}
