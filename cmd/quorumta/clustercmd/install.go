package clustercmd

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/node/pki"
	"quorumta/node/setup"
)

type installCmd struct {
	Config string `help:"Configuration file of the local node." type:"existingfile" default:"/etc/quorumta/quorumta.yaml"`
	JSON   bool   `help:"Print the output as JSON." name:"json"`
}

// Run copies the node's current certificates from its data directory to the certificate files named in its
// configuration.
func (c *installCmd) Run(s cli.Streams) error {
	f, err := config.Load(c.Config, "")
	if err != nil {
		return err
	}
	own := f.Cluster.TLS
	ring, err := pki.OpenKeyring(f.DataDir, own.CA, own.CAKey)
	if err != nil {
		return err
	}
	written, err := ring.Install(own.Cert, own.Key)
	if err != nil && !errors.Is(err, pki.ErrNothingToInstall) {
		return err
	}
	if err == nil { // even if an interrupted run has written all files
		ca, err := pki.ReadCertificate(own.CA)
		if err != nil {
			return err
		}
		if err := errors.Join(setup.ReplaceDataCA(f.DataDir, sha256.Sum256(ca)), pki.ChownToDataOwner(f.DataDir, setup.CAFingerprintFile)); err != nil {
			return err
		}
	}
	if caKey := filepath.Join(filepath.Dir(own.Key), "ca.key"); own.CAKey == "" && slices.Contains(written, caKey) {
		fmt.Fprintf(s.Err, "back up %s, set cluster.tls.ca_key to it and restart this node; until then, the node cannot admit others\n", caKey)
	}
	effect := cli.ResultForCount(len(written))
	if len(written) == 0 {
		effect = cli.SkippedResult(pki.ErrNothingToInstall.Error())
	}
	if c.JSON {
		return cli.PrintJSON(s.Out, struct {
			Written []string `json:"written"`
			cli.ChangeResult
		}{append([]string{}, written...), effect})
	}
	if len(written) == 0 {
		_, err = fmt.Fprintln(s.Out, cli.UnchangedPrefix, pki.ErrNothingToInstall)
		return err
	}
	_, err = fmt.Fprintln(s.Out, "written:", strings.Join(written, " "))
	return err
}
