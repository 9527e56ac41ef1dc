package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"quorumta/cmd/quorumta/cli"
	"quorumta/cmd/quorumta/configcmd"
	"quorumta/cmd/quorumta/kubecmd"
	"quorumta/internal/textutil"
	"quorumta/node"
)

// checkCmd implements "quorumta check", which validates a configuration file.
type checkCmd struct {
	Config    string `help:"Configuration file to validate." type:"existingfile" default:"/etc/quorumta/quorumta.yaml"`
	Node      string `help:"Node to use if the configuration file defines several nodes. Default: the value of the file's \"node\" setting."`
	Force     bool   `help:"Allow an even number of cluster members, and failed examples, defects and edits that need \"reload --force\" unless they would keep the node from starting."`
	NoSecrets bool   `help:"Check on a machine that is not a node, such as in CI. Secrets are not read, and files outside the configuration's directory may be missing. Lists everything that was not checked. This is the default for an export or its checkout."`
}

// Run validates the configuration and prints one line for each error.
func (c *checkCmd) Run(ctx context.Context, s cli.Streams) error {
	result, err := node.Check(ctx, node.CheckOptions{Path: c.Config, Node: c.Node, Force: c.Force, AllowDefects: c.Force, NoSecrets: c.NoSecrets})
	result.Print(s.Err)
	err = cmp.Or(err, c.checkFormatVersion(ctx, s))
	if result.NewDefects > 0 && !c.Force {
		fmt.Fprintf(s.Err, "%s has %s that the node has not accepted; correct the entries above, or use --force\n",
			c.Config, textutil.FormatCount(result.NewDefects, "defect"))
	}
	examples := result.Examples
	if examples.Failed+examples.Unknown > 0 {
		fmt.Fprintf(s.Err, "%s: examples: %d passed, %d failed, %d unknown\n", c.Config, examples.Passed, examples.Failed, examples.Unknown)
	} else if examples.Passed > 0 {
		fmt.Fprintf(s.Out, "%s: %s passed\n", c.Config, textutil.FormatCount(examples.Passed, "example"))
	}
	if errors.Is(err, node.ErrCheckFailed) || (err == nil && (result.OpenRelayAtFirstStart || (examples.Unknown > 0 && !c.Force))) {
		return cli.ErrReported
	}
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(s.Out, c.Config, checkSummary(result))
	return err
}

// checkFormatVersion returns cli.ErrReported if the node's cluster is running at a format that this binary cannot run.
func (c *checkCmd) checkFormatVersion(ctx context.Context, s cli.Streams) error {
	if c.NoSecrets {
		return nil // this machine is not a node
	}
	note, err := node.CheckFormatVersion(ctx, c.Config, c.Node)
	if err != nil {
		fmt.Fprintln(s.Err, "error:", err)
		return cli.ErrReported
	}
	if note != "" {
		fmt.Fprintln(s.Err, note)
	}
	return nil
}

// checkSummary returns the verdict on a configuration that has no errors.
func checkSummary(r node.CheckResult) string {
	text := "is fine"
	switch {
	case r.FailingTokens > 0:
		text = "has no errors, but the node is failing to get " + textutil.FormatCount(r.FailingTokens, "OAuth token")
	case r.Examples.Failed+r.Examples.Unknown > 0:
		text = "has no errors, but " + textutil.FormatCount(r.Examples.Failed+r.Examples.Unknown, "example") + " did not pass"
	case r.Unchecked > 0:
		text = "has no errors, but " + textutil.FormatCount(r.Unchecked, "item") + " could not be checked"
	case r.Warnings > 0:
		return text + " except for " + textutil.FormatCount(r.Warnings, "warning")
	}
	if r.Warnings > 0 {
		text += "; see also " + textutil.FormatCount(r.Warnings, "warning")
	}
	return text
}

// ProvideDefectFinder gives "cluster config export" its argument. Kong finds it by its prefix.
func (*rootCommand) ProvideDefectFinder() (configcmd.DefectFinder, error) {
	return node.DefectKeys, nil
}

// checkImported implements importcmd.Checker.
func checkImported(path string, w io.Writer) (valid bool, defects int) {
	result, valid := runCheck(context.Background(), node.CheckOptions{Path: path, AllowDefects: true}, w)
	return valid, result.NewDefects
}

// checkGenerated implements initcmd.Command.Check.
func checkGenerated(ctx context.Context, path string, noSecrets, allowDefects bool, w io.Writer) bool {
	_, ok := runCheck(ctx, node.CheckOptions{Path: path, NoSecrets: noSecrets, AllowDefects: allowDefects}, w)
	return ok
}

// checkRelease implements kubecmd.Checker.
func checkRelease(ctx context.Context, q kubecmd.CheckRequest, w io.Writer) bool {
	_, ok := runCheck(ctx, node.CheckOptions{Path: q.Path, Baseline: q.Baseline, NoSecrets: q.NoSecrets, AllowDefects: q.AllowDefects}, w)
	return ok
}

// runCheck validates a file for another command, which has its own rules for the number of members.
func runCheck(ctx context.Context, o node.CheckOptions, w io.Writer) (result node.CheckResult, ok bool) {
	o.Force = true
	result, err := node.Check(ctx, o)
	result.Print(w)
	if err != nil && !errors.Is(err, node.ErrCheckFailed) {
		fmt.Fprintln(w, err)
	}
	return result, err == nil
}
