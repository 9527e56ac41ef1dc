package main

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"syscall"

	"quorumta/cmd/quorumta/cli"
	"quorumta/internal/version"
	"quorumta/node"
)

// serveCmd implements "quorumta serve", which runs a node in the foreground.
type serveCmd struct {
	Config string `help:"Configuration file of the node." type:"existingfile" default:"/etc/quorumta/quorumta.yaml"`
	Node   string `help:"Node to use if the configuration file defines several nodes. Default: the value of the file's \"node\" setting."`
}

// Help implements kong.HelpProvider.
func (*serveCmd) Help() string {
	return "SIGHUP reloads the configuration. SIGTERM drains the node: it transfers its shard leadership, finishes deliveries in progress and exits."
}

// Run runs the node until SIGTERM has drained it.
func (c *serveCmd) Run(ctx context.Context, s cli.Streams) error {
	sighup := make(chan os.Signal, 1)
	signal.Notify(sighup, syscall.SIGHUP)
	defer signal.Stop(sighup)
	// The process that reads the log may exit first. Catching SIGPIPE turns that into a write error, so that
	// it does not kill the node.
	sigpipe := make(chan os.Signal, 1)
	signal.Notify(sigpipe, syscall.SIGPIPE)
	defer signal.Stop(sigpipe)
	err := node.Serve(ctx, c.Config, c.Node, version.String(), sighup, s.Err)
	if errors.Is(err, node.ErrPrinted) {
		return cli.ErrReported
	}
	return err
}
