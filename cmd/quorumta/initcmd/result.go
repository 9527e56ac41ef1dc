package initcmd

import (
	"fmt"
	"path/filepath"

	"quorumta/cmd/quorumta/cli"
	"quorumta/node/setup"
)

// configFile is the name of a node's configuration file.
const configFile = "quorumta.yaml"

// initResult is the output of "init --json" for a new cluster.
type initResult struct {
	// Configs lists the nodes' configuration files.
	Configs []string `json:"configs"`
	// Records lists the DNS records of new DKIM keys, as lines of a zone file.
	Records []string `json:"dkim_records,omitempty"`
	cli.ChangeResult
}

// printCluster prints the commands that start the nodes of p.
func (c *Command) printCluster(s cli.Streams, p setup.Plan, written bool) error {
	records, err := dkimRecords(p, written)
	if err != nil {
		return err
	}
	r := initResult{Records: records, ChangeResult: cli.ResultIfChanged(written)}
	for _, n := range p.Nodes {
		r.Configs = append(r.Configs, filepath.Join(p.Dir, n.Name, configFile))
	}
	if c.JSON {
		return cli.PrintJSON(s.Out, r)
	}
	if !written {
		_, err := fmt.Fprintln(s.Out, cli.UnchangedPrefix, p.Dir, "already has the files of this cluster")
		return err
	}
	for _, config := range r.Configs {
		if _, err := fmt.Fprintln(s.Out, "quorumta serve --config", config); err != nil {
			return err
		}
	}
	_, err = fmt.Fprintln(s.Err, describeFaultTolerance(len(p.Nodes), p.ToleratedFailures()))
	c.printNextSteps(s.Err, s.Err, records) // standard output has only the commands that start the nodes
	return err
}
