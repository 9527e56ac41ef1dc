package node

import (
	"context"
	"slices"

	"quorumta/admin/api"
	"quorumta/cluster/control"
	"quorumta/cluster/identity"
	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/internal/encryption"
	"quorumta/node/sandbox"
)

// wireKeySource loads the encryption keys. A failure does not stop the node, which must stay available for
// administration and for its quorums.
func (n *node) wireKeySource() {
	n.keySource = encryption.NewKeyLoader(n.log)
	n.keySource.Needed = n.neededKeys
	_ = n.keySource.Reload(context.Background(), sandbox.KeySource(n.startConfig)) // logged and retried
}

// requiredKeys returns the needed keys that have not been declared lost.
func requiredKeys(m control.Map) []encryption.KeyID {
	return slices.DeleteFunc(m.NeededKeys(), m.Abandoned)
}

// neededKeys returns the keys that this node must not drop. The cluster map may not count those of the fallback queue
// as needed if the node has been unreachable.
func (n *node) neededKeys() []encryption.KeyID {
	ids := requiredKeys(n.cluster.Map())
	for _, id := range n.fallback.KeysInUse() {
		if !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// hasKeyOnlyInMemory reports whether a restart would leave this node without a key that it needs.
func (n *node) hasKeyOnlyInMemory() bool {
	needed := n.neededKeys()
	return slices.ContainsFunc(n.keySource.MemoryOnly(), func(id encryption.KeyID) bool { return slices.Contains(needed, id) })
}

// reloadKeys loads the encryption keys again, and adds the outcome to the result of a reload. A failure does not
// fail the reload, or an outage of the key manager would block all changes to the configuration.
func (n *node) reloadKeys(f *config.File, result *api.ReloadResponse) {
	before := n.keySource.Ring().IDs()
	if err := n.keySource.Reload(context.Background(), sandbox.KeySource(f)); err != nil {
		result.EncryptionError = err.Error()
	}
	after := n.keySource.Ring().IDs()
	if slices.Equal(before, after) {
		return
	}
	n.records.Audit.Submit(keysLoadedAuditRecord(before, after))
	if !slices.Contains(result.Keys, "encryption") {
		result.Changed++
		result.Keys = append(result.Keys, "encryption")
	}
}

// encryptionWarnings loads the keys as a node would. A failing command is only a warning, because it may depend on
// the node's environment.
func encryptionWarnings(ctx context.Context, f *config.File) []strict.Finding {
	ring, err := sandbox.KeySource(f).Load(ctx)
	switch {
	case err == nil:
		return missingKeyWarnings(f, ring)
	case f.Encryption.KeyFile != "":
		return nil // checkHostFiles reports the error
	}
	return []strict.Finding{f.FindingAt("encryption.key_command", err.Error())}
}

// missingKeyWarnings names the keys that ring lacks although the cluster map in the data directory needs them.
func missingKeyWarnings(f *config.File, ring *encryption.Ring) (warnings []strict.Finding) {
	text, _ := identity.ReadMap(f.DataDir) // a new node has none, and other users cannot read it
	m, err := control.DecodeMap(text)
	if err != nil || f.Cluster.Witness {
		return nil
	}
	for _, id := range requiredKeys(m) {
		if !slices.Contains(ring.IDs(), id) {
			warnings = append(warnings, strict.Warningf(f.Path(), "%v", encryption.StillNeededError(id)))
		}
	}
	return warnings
}
