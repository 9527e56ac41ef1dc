package clustering

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"quorumta/cmd/quorumta/console"
	"quorumta/internal/config"
	"quorumta/node/founding/setup"
	"quorumta/node/keys/authority"
	"quorumta/node/keys/keyring"
)

type installCmd struct {
	Config string `help:"Configuration file of the local node." type:"existingfile" default:"/etc/quorumta/quorumta.yaml"`
	JSON   bool   `help:"Print the output as JSON." name:"json"`
}

// Run copies the node's current certificates from its data directory to the certificate files named in its
// configuration.
func (c *installCmd) Run(s console.Streams) error {
	f, err := config.Load(c.Config, "")
	if err != nil {
		return err
	}
	own := f.Cluster.TLS
	ring, err := keyring.Open(f.Data, own.CA, own.CAKey)
	if err != nil {
		return err
	}
	written, err := ring.Install(own.Cert, own.Key)
	if err != nil && !errors.Is(err, keyring.ErrNothing) {
		return err
	}
	if err == nil { // even if an interrupted run has written all files
		ca, err := authority.ReadCertificate(own.CA)
		if err != nil {
			return err
		}
		if err := errors.Join(setup.ChangeOwner(f.Data, sha256.Sum256(ca)), keyring.Lend(f.Data, setup.OwnerFile)); err != nil {
			return err
		}
	}
	if caKey := filepath.Join(filepath.Dir(own.Key), "ca.key"); own.CAKey == "" && slices.Contains(written, caKey) {
		fmt.Fprintf(s.Err, "back up %s, set cluster.tls.ca_key to it and restart this node; until then, the node cannot admit others\n", caKey)
	}
	effect := console.EffectOn(len(written))
	if len(written) == 0 {
		effect = console.Skipped(keyring.ErrNothing.Error())
	}
	if c.JSON {
		return console.PrintJSON(s.Out, struct {
			Written []string `json:"written"`
			console.Effect
		}{append([]string{}, written...), effect})
	}
	if len(written) == 0 {
		_, err = fmt.Fprintln(s.Out, console.Unchanged, keyring.ErrNothing)
		return err
	}
	_, err = fmt.Fprintln(s.Out, "written:", strings.Join(written, " "))
	return err
}
