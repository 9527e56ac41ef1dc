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
	Config    string `help:"Configuration file to validate." type:"existingfile" default:"/etc/quorumta/quorumta.yaml"`
	Node      string `help:"Node to use if the configuration file defines several nodes. Default: the value of the file's \"node\" setting."`
	Force     bool   `help:"Allow an even number of cluster members, and edits that need \"reload --force\" unless they would keep the node from starting."`
	NoSecrets bool   `help:"Check on a machine that is not a node, such as in CI. Secrets are not read, and files outside the configuration's directory may be missing. Lists everything that was not checked."`
}

// Run validates the configuration and prints one line for each error.
func (c *checkCmd) Run(ctx context.Context, s streams) error {
	result, err := node.CheckWith(ctx, node.CheckOptions{Path: c.Config, Node: c.Node, Force: c.Force, NoSecrets: c.NoSecrets}, s.Err)
	if errors.Is(err, node.ErrPrinted) {
		return errReported
	}
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(s.Out, c.Config, checkSummary(result))
	return err
}

// checkSummary returns the verdict on a configuration that has no errors.
func checkSummary(r node.CheckResult) string {
	count := func(n int, noun string) string {
		if n != 1 {
			noun += "s"
		}
		return fmt.Sprint(n, " ", noun)
	}
	text := "is fine"
	switch {
	case r.FailingTokens > 0:
		text = "has no errors, but the node is failing to get " + count(r.FailingTokens, "OAuth token")
	case r.Unchecked > 0:
		text = "has no errors, but " + count(r.Unchecked, "item") + " could not be checked"
	case r.Warnings > 0:
		return text + " except for " + count(r.Warnings, "warning")
	}
	if r.Warnings > 0 {
		text += "; see also " + count(r.Warnings, "warning")
	}
	return text
}

// passesCheck implements migrate.Checker.
func passesCheck(path string, w io.Writer) bool {
	return passesCheckWith(context.Background(), path, false, w)
}

// passesCheckWith implements pod.Checker.
func passesCheckWith(ctx context.Context, path string, noSecrets bool, w io.Writer) bool {
	_, err := node.CheckWith(ctx, node.CheckOptions{Path: path, Force: true, NoSecrets: noSecrets}, w)
	if err != nil && !errors.Is(err, node.ErrPrinted) {
		fmt.Fprintln(w, err)
	}
	return err == nil
}
