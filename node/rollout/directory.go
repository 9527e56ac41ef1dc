package rollout

import (
	"context"
	"errors"
	"fmt"

	"quorumta/admin/api"
	"quorumta/cluster/control"
	"quorumta/config"
	"quorumta/config/store"
)

// installLocked switches the node to a version whose files it has stored. The caller holds r.writing.
func (r *Manager) installLocked(ctx context.Context, v store.InstallOptions) error {
	r.switching.Store(true)
	defer r.switching.Store(false)
	v.SettingsOnly = r.o.Witness
	v.RunningDigest = r.runningDigest()
	r.keptEdits.Store(v.KeepEdits)
	if v.KeepEdits {
		return r.installFilesLocked(ctx, v)
	}
	if r.isRejected() {
		return r.installOverRejectedLocked(ctx, v)
	}
	v.Reload = func() error { return r.o.Reload(ctx) }
	return r.directory.Install(v)
}

// needsUnpack reports whether the running configuration still has to be unpacked.
func (r *Manager) needsUnpack() bool {
	return r.mode() != ModeFiles && !r.o.Witness && r.directory.NeedsUnpack(r.runningFileSetID())
}

// resumeSwitch unpacks the running configuration if a crash, a join or an earlier release has left that undone.
func (r *Manager) resumeSwitch(ctx context.Context) error {
	r.writeMu.Lock()
	defer r.writeMu.Unlock()
	if !r.needsUnpack() {
		return nil
	}
	v, err := r.directory.CurrentVersion()
	if err != nil || v.Shared.Digest != r.runningDigest() { // reloading would activate an unfinished edit
		return fmt.Errorf("cannot update the files next to %s while it has edits; run quorumta apply or quorumta apply --discard", r.o.File)
	}
	return r.installLocked(ctx, v)
}

// discardEdits returns this node's directory to the version that it has applied last. Without a version, it undoes
// only the rejected edits.
func (r *Manager) discardEdits(ctx context.Context) (*api.PushResponse, error) {
	restored, err := r.discardRejected(ctx)
	if err != nil {
		return nil, err
	}
	node := api.NodePushResult{Name: r.o.Node.Name(), Active: true}
	last := r.lastApplied()
	version, err := r.history().find(last.Number)
	if err != nil || last.Number == 0 {
		if restored {
			return &api.PushResponse{Nodes: []api.NodePushResult{node}}, nil
		}
		return nil, errors.New("this node has no stored configuration to return to; undo the edits by hand, or share them with quorumta apply")
	}
	shared, err := r.loadComplete(ctx, version)
	if err != nil {
		return nil, err
	}
	nodePart, _ := r.loadedParts()
	r.writeMu.Lock()
	defer r.writeMu.Unlock()
	if !r.lastApplied().matches(version) {
		return nil, errConcurrentPush
	}
	unchanged := !restored && len(r.Edits().EditedNames()) == 0 && r.runningDigest() == shared.Digest && !r.fileDiffersFromRunning()
	if err := r.installLocked(ctx, store.InstallOptions{
		Shared: shared, Provenance: provenance(version), AppliedDigest: last.Digest, DiscardEdits: true, NodePart: nodePart,
	}); err != nil {
		return nil, err
	}
	return &api.PushResponse{Pushed: toAPIPushed(version), Unchanged: unchanged, Nodes: []api.NodePushResult{node}}, nil
}

// loadComplete returns the configuration x, after storing its files.
func (r *Manager) loadComplete(ctx context.Context, x control.Item) (config.Part, error) {
	shared, err := r.loadItem(ctx, x)
	if err != nil {
		return shared, err
	}
	return shared, r.fetchFiles(ctx, shared.FileSetID)
}

// inspect decodes a shared part with this node's own settings. Its paths lead to the version's stored files.
func (r *Manager) inspect(shared config.Part) (*config.File, error) {
	text, _ := config.MergeParts(r.ownSettings(), shared, "the configuration that is being compared")
	return config.DecodeLeniently(r.o.Memo, text, r.pushedPath(), r.o.Node.Name())
}

// Edits compares the node's directory with the version that it has applied.
func (r *Manager) Edits() store.EditReport { return r.directory.ReportEdits() }

// FilesDiffer reports whether the node's keys and tables differ from those of the version that it should run.
// edits is the result of Edits.
func (r *Manager) FilesDiffer(edits store.EditReport) bool {
	return r.IsManagedByPush() && (r.needsUnpack() || len(edits.Edited) > 0)
}
