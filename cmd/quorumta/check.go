package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"quorumta/node"
)

// checkCmd implements "quorumta check", which validates a configuration file.
type checkCmd struct {
	Config string `help:"Configuration file to validate." type:"existingfile" default:"/etc/quorumta/quorumta.yaml"`
	Node   string `help:"Node to use if the configuration file defines several nodes. Default: the value of the file's \"node\" setting."`
	Force  bool   `help:"Allow an even number of cluster members."`
}

// Run validates the configuration and prints one line for each error.
func (c *checkCmd) Run(ctx context.Context, s streams) error {
	err := node.Check(ctx, c.Config, c.Node, c.Force, s.Err)
	if errors.Is(err, node.ErrPrinted) {
		return errReported
	}
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(s.Out, c.Config, "is fine")
	return err
}

// passesCheck implements migrate.Checker.
func passesCheck(path string, w io.Writer) bool {
	err := node.Check(context.Background(), path, "", true, w)
	if err != nil && !errors.Is(err, node.ErrPrinted) {
		fmt.Fprintln(w, err)
	}
	return err == nil
}
