package rollout

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/config/store"
)

// LoadedText returns the whole configuration that the node has loaded, if its shared part has this digest.
func (r *Manager) LoadedText(digest string) ([]byte, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.running.Text == nil || r.running.Digest != digest {
		return nil, errors.New("the configuration file changed while it was being loaded; reload the node")
	}
	text, _ := config.MergeParts(r.loadedNodePart, r.running, restoredSource)
	return text, nil
}

// TextForJoin returns the cluster-wide settings with which a joining node starts: the last confirmed version or,
// if no stored version is in effect, this node's running configuration. Edits that have not been loaded are left out.
func (r *Manager) TextForJoin(ctx context.Context) ([]byte, error) {
	h := r.history()
	version := r.prescribedConfig(h)
	if version.Number != 0 && h.isOnTrial() { // the current version may still be rolled back
		version = h.trial.item
	}
	return r.textOf(ctx, version)
}

// StoreForJoin stores the settings and files of a standalone node as a version, so that a joining node receives them.
// It does nothing in a larger cluster, whose other members it would change.
func (r *Manager) StoreForJoin(ctx context.Context) error {
	m := r.o.Node.Map()
	h := r.history()
	if len(m.Members) != 1 || r.mode() == ModeFiles || h.isOnTrial() || (r.mode() == ModePush && r.IsManagedByPush()) {
		return nil
	}
	if r.fileDiffersFromRunning() {
		return errors.New("the configuration file has edits that have not been applied")
	}
	text, err := r.RunningText()
	if err != nil {
		return err
	}
	dir, err := store.OpenDirectoryOf(r.o.File)
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }()
	if len(store.ReferencedFiles(dir.Config())) == 0 && !r.IsManagedByPush() {
		return nil
	}
	id, err := r.files.AddDirectory(dir, r.files.ChecksumKey(dir.Config().PushedFiles))
	if err != nil {
		return err
	}
	if id == r.runningFileSetID() && r.IsManagedByPush() && !r.DiffersFromLatest() {
		return nil
	}
	done, err := r.Push(ctx, api.PushRequest{
		Text: store.WithFileSetID(string(text), id), By: r.o.Node.Name(), ExpectedNumber: &h.newest.Number, OnNode: true,
		Accept: []api.QuestionName{api.QuestionOverwrite, api.QuestionLiftRestrictions}, // the node already runs this configuration
	})
	if err != nil {
		return err
	}
	for _, n := range done.Nodes {
		if !n.Active {
			return fmt.Errorf("the configuration was not applied: %s", strings.Join(append(n.Output, n.Error), "; "))
		}
	}
	return nil
}
