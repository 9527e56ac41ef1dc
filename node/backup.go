package node

import (
	"context"
	"errors"
	"io"
	"sync/atomic"

	"quorumta/admin/api"
	"quorumta/cluster"
	"quorumta/config"
	"quorumta/config/store"
	"quorumta/node/backup"
	"quorumta/node/rollout"
	"quorumta/toolchain/compile"
)

// backupWriter writes backups, with the node's settings.
type backupWriter struct {
	backups       *backup.Service
	cluster       *cluster.Node
	pushes        *rollout.Manager
	startConfig   *config.File
	runningConfig *atomic.Pointer[config.File]
}

// writeBackup implements admin.BackupFunc. A node that cannot capture its settings still backs up the mail.
func (n *backupWriter) writeBackup(ctx context.Context, w io.Writer, q api.BackupRequest, progress func(api.BackupProgress)) (omitted []string, err error) {
	s, err := n.captureSettings(q.Secrets)
	if err != nil {
		return []string{"this node's settings and files (" + err.Error() + ")"}, n.backups.Write(ctx, w, nil, q.BytesPerSecond, progress)
	}
	return s.Omitted, n.backups.Write(ctx, w, s.Encode(), q.BytesPerSecond, progress)
}

// captureSettings returns a snapshot of the running configuration and its files.
func (n *backupWriter) captureSettings(withSecrets bool) (*store.Snapshot, error) {
	if n.startConfig.Cluster.Witness {
		return nil, errors.New("it is a witness; make the backup on a full node")
	}
	if err := n.cluster.MissingKey(); err != nil {
		return nil, err
	}
	f := n.runningConfig.Load()
	text, err := n.pushes.LoadedText(f.Digest())
	if err != nil {
		return nil, err
	}
	m := n.cluster.Map()
	return store.CaptureSnapshot(store.SnapshotOptions{
		File: f, Text: text, FileRefs: compile.FileRefs(f), HasStoredVersion: n.pushes.IsManagedByPush(),
		Members: len(m.Members), Replicas: m.Replication, WithSecrets: withSecrets,
	})
}
