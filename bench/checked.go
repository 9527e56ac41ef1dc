package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"quorumta/bench/harness"
	"quorumta/bench/throughput"
)

// nameserver is the address of the test DNS server when Postfix uses it; resolv.conf cannot specify a port.
// The DNS server for chasquid has the preceding address.
const nameserver = "127.0.0.79:53"

// applySetup configures a plan's clients and next hop for the site's TLS, login and DKIM setup.
func applySetup(p *throughput.Plan, setup *throughput.CheckedSetup) (err error) {
	p.Dial = setup.Dial
	p.Sign = setup.Sign
	p.Hop.OnHeader = setup.RecordHeader
	p.Hop.TLS, err = setup.HopTLS()
	return err
}

// fullPolicyCmd implements "bench checked".
type fullPolicyCmd struct {
	clusterFlags
	gridFlags
	InstallDir string `help:"Directory in which Postfix and its filters are installed and kept; must not be under /usr, /etc, /var or /run." type:"path" name:"rooms"`
	NoPostfix  bool   `help:"Measure only quorumta. The comparison with Postfix requires root." name:"alone"`
}

// Run measures clusters and Postfix with the same checks on every message. It fails if any message was relayed
// unchecked.
func (c *fullPolicyCmd) Run(ctx context.Context) error {
	dir, remove, err := makeWorkDir(c.Dir)
	if err != nil {
		return err
	}
	defer remove()
	dns := nameserver
	if c.NoPostfix {
		dns = "127.0.0.1:0"
	}
	setup, err := throughput.NewCheckedSetup(dir, dns)
	if err != nil {
		return err
	}
	defer setup.Close()
	p := c.plan()
	if err := applySetup(&p, setup); err != nil {
		return err
	}
	for _, n := range c.Nodes {
		p.Kinds = append(p.Kinds, harness.QuorumtaKind(fmt.Sprintf("quorumta-%d", n), c.optionsFor(n, setup.Configure)))
	}
	if !c.NoPostfix {
		installRoot, err := throughput.InstallDir(c.InstallDir)
		if err != nil {
			return err
		}
		fmt.Fprintln(os.Stderr, "installing Postfix and its filters")
		postfix, err := throughput.InstallChecked(ctx, installRoot, setup)
		if err != nil {
			return err
		}
		p.Kinds = append(p.Kinds, postfix)
	}
	return errors.Join(c.compare(ctx, p, "postfix"), setup.CheckArrivals())
}
