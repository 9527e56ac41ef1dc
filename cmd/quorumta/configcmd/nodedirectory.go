package configcmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"quorumta/admin/api"
	"quorumta/config/store"
)

// AwaitApply waits briefly until the node with the configuration file mainPath can take part in a change, and reports
// whether it keeps plain files instead of versions.
func AwaitApply(ctx context.Context, client *api.Client, mainPath string) (standalone bool, err error) {
	_, f, err := store.ReadParsableSettings(mainPath)
	if err != nil {
		return false, err
	}
	if f.Cluster.ManagedBy == "files" {
		return false, errors.New("this node is managed by its files (cluster.managed_by: files); deploy them to every node and run quorumta reload there")
	}
	for start := time.Now(); ; {
		status, err := client.Call(ctx, api.ProcClusterStatus, struct{}{})
		late := time.Since(start) > settleTimeout
		switch {
		case err != nil:
			return false, err
		case status.Control.Leader != "" && len(status.Nodes) > 0 && !awaitsPeers(status, start):
			return isStandalone(f, status), nil
		case late && f.Cluster.ManagedBy == "push":
			return false, fmt.Errorf("nothing was changed, because %w. %s", api.ErrNoQuorum, api.RepairAdvice)
		case late:
			return false, fmt.Errorf("nothing was changed, because %w; quorumta reload changes only this node", api.ErrNoQuorum)
		}
		select {
		case <-time.After(settlePause):
		case <-ctx.Done():
			return false, ctx.Err()
		}
	}
}

// PrepareNodeDirectory completes dir, a node's directory, for an upload. chown allows changing the
// owner of its files.
func PrepareNodeDirectory(dir *store.Directory, chown bool) error {
	if err := dir.AddIncludes(); err != nil || !chown {
		return err
	}
	return dir.ChownToNode()
}
