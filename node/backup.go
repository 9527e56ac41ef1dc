package node

import (
	"context"
	"errors"
	"io"

	"quorumta/admin/api"
	"quorumta/config/store"
	"quorumta/node/compile"
)

// writeBackup implements admin.BackupFunc. A node that cannot capture its settings still backs up the mail.
func (n *node) writeBackup(ctx context.Context, w io.Writer, q api.BackupRequest, progress func(api.BackupProgress)) (omitted []string, err error) {
	s, err := n.captureSettings(q.Secrets)
	if err != nil {
		return []string{"this node's settings and files (" + err.Error() + ")"}, n.archive.Write(ctx, w, nil, q.Rate, progress)
	}
	return s.Omitted, n.archive.Write(ctx, w, s.Encode(), q.Rate, progress)
}

// captureSettings returns a snapshot of the running configuration and its files.
func (n *node) captureSettings(secrets bool) (*store.Snapshot, error) {
	if n.file.Cluster.Witness {
		return nil, errors.New("it is a witness; make the backup on a full node")
	}
	if err := n.cluster.MissingKey(); err != nil {
		return nil, err
	}
	f := n.running.Load()
	text, err := n.pushes.LoadedText(f.Digest())
	if err != nil {
		return nil, err
	}
	m := n.cluster.Map()
	return store.CaptureSnapshot(store.SnapshotOptions{
		File: f, Text: text, Needs: compile.Needs(f), Stored: n.pushes.Prescribed(),
		Members: len(m.Members), Replicas: m.Replication, Secrets: secrets,
	})
}
