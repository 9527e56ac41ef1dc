package main

import (
	"context"
	"fmt"
	"os"

	"quorumta/bench/harness"
	"quorumta/bench/throughput"
)

// submitCmd implements "bench submit".
type submitCmd struct {
	clusterFlags
	gridFlags
	InstallDir string `help:"Directory in which Postfix and Dovecot are installed and kept; must not be under /usr, /etc, /var or /run." type:"path" name:"rooms"`
	NoPostfix  bool   `help:"Measure only quorumta. The comparison with Postfix requires root." name:"alone"`
}

// Run measures clusters and Postfix with the same TLS, authentication and policy setup.
func (c *submitCmd) Run(ctx context.Context) error {
	dir, remove, err := makeWorkDir(c.Dir)
	if err != nil {
		return err
	}
	defer remove()
	setup, err := throughput.NewSubmissionSetup(dir)
	if err != nil {
		return err
	}
	p := c.plan()
	p.Dial = setup.Dial
	for _, n := range c.Nodes {
		p.Kinds = append(p.Kinds, harness.QuorumtaKind(fmt.Sprintf("quorumta-%d", n), c.optionsFor(n, setup.Configure)))
	}
	if c.NoPostfix {
		return c.compare(ctx, p)
	}
	installRoot, err := throughput.InstallDir(c.InstallDir)
	if err != nil {
		return err
	}
	fmt.Fprintln(os.Stderr, "installing Postfix and Dovecot")
	postfix, err := throughput.InstallSubmission(ctx, installRoot, setup)
	if err != nil {
		return err
	}
	p.Kinds = append(p.Kinds, postfix)
	return c.compare(ctx, p, "postfix")
}
