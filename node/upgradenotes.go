package node

import (
	"quorumta/cluster/control"
	"quorumta/cluster/identity"
	"quorumta/config"
	"quorumta/internal/formatversion"
	"quorumta/node/compile"
)

// UpgradeNotes names the entries of a configuration whose behavior changes with the upgrade that the node's cluster has
// yet to finish. A cluster that has started with the present defaults, or has finished that upgrade, has no notes.
func UpgradeNotes(path, name string) []string {
	f, err := config.Load(path, name)
	if err != nil || f.Cluster.Witness {
		return nil
	}
	text, _ := identity.ReadMap(f.DataDir) // a new node has none, and other users cannot read it
	m, err := control.DecodeMap(text)
	if err != nil || len(m.Members) == 0 || m.FormatVersion >= formatversion.SafeDefaults {
		return nil
	}
	return compile.UpgradeNotes(f)
}
