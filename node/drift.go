package node

import (
	"context"
	"time"

	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/node/rollout"
	"quorumta/toolchain/compile"
)

// wireDrift sets up the comparison of local files between the nodes.
func (n *node) wireDrift() (err error) {
	n.drift, err = rollout.NewDriftMonitor(rollout.DriftOptions{
		Node: n.cluster, Config: n.runningConfig.Load, FileRefs: originalFileRefs,
		IsManagedByPush: n.pushes.IsManagedByPush, Meter: n.telemetry.Meter("config"),
	})
	return err
}

// compareFiles implements admin.Dependencies.Drift.
func (n *node) compareFiles(ctx context.Context) *api.Drift {
	if n.cluster.Restricted() { // the full nodes would refuse to answer
		return nil
	}
	return n.drift.Compare(ctx)
}

// listFiles returns the inventory of a configuration.
func listFiles(f *config.File) rollout.Inventory {
	return rollout.ListInventory(f, originalFileRefs(f))
}

// originalFileRefs is like compile.FileRefs, but names the rejected files instead of their last good copies.
func originalFileRefs(f *config.File) []config.FileRef {
	refs := compile.FileRefs(f)
	for i := range refs {
		refs[i].Path = config.OriginalPath(refs[i].Path)
	}
	return refs
}

// listPushedFiles returns the inventory of the configuration at path, which is being pushed. A file that the
// running configuration already lacks does not count as required, so that it cannot block an unrelated change.
func (n *pushChecker) listPushedFiles(path string) rollout.Inventory {
	f, err := readConfig(path, config.Options{Node: n.startConfig.Node, Memo: n.memo})
	if err != nil {
		return nil // the check has reported it
	}
	missing := map[string]bool{}
	for _, x := range listFiles(n.runningConfig.Load()) {
		missing[x.Name] = x.State != rollout.FilePresent && x.Required
	}
	all := listFiles(f)
	for i := range all {
		all[i].Required = all[i].Required && !(missing[all[i].Name] && all[i].State != rollout.FilePresent)
	}
	return all
}

// tokenWait is how long a join token that another member has just created may take to reach this node's map.
const tokenWait = time.Second

// hasToken reports whether secret is that of a valid join token, without using it up.
func (n *joinService) hasToken(ctx context.Context, secret []byte) bool {
	ctx, cancel := context.WithTimeout(ctx, tokenWait)
	defer cancel()
	for {
		changed := n.cluster.MapChanged()
		if n.cluster.Map().HasToken(secret, n.queue.Now()) {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// neededFiles implements setup.JoinServer.Files.
func (n *joinService) neededFiles(isNew, witness bool) []string {
	if witness && n.cluster.Map().Encrypted() {
		return nil // it gets no settings that need files
	}
	return listFiles(n.runningConfig.Load()).Names(isNew, witness)
}
