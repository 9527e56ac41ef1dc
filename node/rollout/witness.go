package rollout

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"quorumta/cluster/health"
	"quorumta/config"
	"quorumta/config/store"
)

// With encryption on, a witness cannot read the stored configurations and takes no part in pushes (PROTOCOL 68). It
// runs its own file.

// isRestrictedWitness reports whether this node is such a witness.
func (r *Manager) isRestrictedWitness() bool { return r.o.Witness && r.o.Node.Map().Encrypted() }

// pushTargets returns the members that take part in a push.
func (r *Manager) pushTargets() []health.NodeStatus {
	m := r.o.Node.Map()
	return slices.DeleteFunc(r.o.Node.Nodes(), func(n health.NodeStatus) bool { return m.Restricted(n.Name) })
}

// dropSecrets removes the secrets that earlier pushes, or the join, have left in a restricted witness's file and
// in the saved copy. It never changes files that an administrator manages.
func (r *Manager) dropSecrets(ctx context.Context) error {
	r.writeMu.Lock()
	defer r.writeMu.Unlock()
	node, shared, err := config.ReadParts(r.o.Memo, r.o.File)
	if err != nil {
		return err
	}
	secrets, err := shared.Secrets()
	if err != nil {
		return err
	}
	if r.configuredMode() == ModeFiles {
		if len(secrets) > 0 {
			return fmt.Errorf("%s contains %s; a witness needs no settings for mail, so remove them from %s", secrets[0].Key, secrets[0].Description, r.o.File)
		}
		return nil
	}
	if _, saved, err := config.ReadParts(r.o.Memo, r.o.File+store.PreviousSuffix); err == nil {
		if old, _ := saved.Secrets(); len(old) > 0 {
			if err := os.Remove(r.o.File + store.PreviousSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	if len(secrets) == 0 {
		return nil
	}
	shared, err = shared.ForWitness()
	if err != nil {
		return err
	}
	text, _ := config.MergeParts(node, shared, "as a witness needs it")
	_, err = config.LoadText(text, r.o.File, config.Options{Node: r.o.Node.Name()})
	if err == nil {
		err = store.WriteWithPermissionsOf(r.o.File, r.o.File, text)
	}
	if err != nil {
		return err
	}
	r.o.Log.Info("removed the settings for mail from this witness's configuration file, because they contained secrets")
	return r.o.Reload(ctx)
}
