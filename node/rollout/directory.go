package rollout

import (
	"context"
	"errors"
	"fmt"

	"quorumta/cluster/control"
	"quorumta/internal/admin/api"
	"quorumta/internal/config"
	"quorumta/internal/config/scope"
	"quorumta/internal/config/workingcopy"
)

// workingCopyLevel is the first format version in which nodes unpack a configuration's files into their directories.
// An older binary would ignore edits of those files.
const workingCopyLevel = 12

// unpacks reports whether the node's directory is a working copy, or is to become one.
func (r *Rollout) unpacks() bool {
	return !r.o.Witness && (r.o.Node.Map().Level >= workingCopyLevel || r.directory.State() != nil)
}

// installLocked switches the node to a version whose files it has stored. The caller holds r.writing.
func (r *Rollout) installLocked(ctx context.Context, v workingcopy.Version) error {
	r.switching.Store(true)
	defer r.switching.Store(false)
	v.SettingsOnly = !r.unpacks()
	v.Running = r.runningDigest()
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

// isUnfinished reports whether the running configuration still has to be unpacked.
func (r *Rollout) isUnfinished() bool {
	return r.mode() != ByFiles && r.unpacks() && r.directory.Unfinished(r.runningFiles())
}

// resumeSwitch unpacks the running configuration if a crash, a join or an earlier release has left that undone.
func (r *Rollout) resumeSwitch(ctx context.Context) error {
	r.writing.Lock()
	defer r.writing.Unlock()
	if !r.isUnfinished() {
		return nil
	}
	v, err := r.directory.Current()
	if err != nil || v.Shared.Digest != r.runningDigest() { // reloading would activate an unfinished edit
		return fmt.Errorf("cannot update the files next to %s while it has edits; run quorumta apply or quorumta apply --discard", r.o.File)
	}
	return r.installLocked(ctx, v)
}

// discardEdits returns this node's directory to the version that it has applied last. Without a version, it undoes
// only the rejected edits.
func (r *Rollout) discardEdits(ctx context.Context) (*api.PushAnswer, error) {
	restored, err := r.discardRejected(ctx)
	if err != nil {
		return nil, err
	}
	node := api.PushedNode{Name: r.o.Node.Name(), Active: true}
	last := r.lastApplied()
	x, err := r.history().find(last.Number)
	if err != nil || last.Number == 0 {
		if restored {
			return &api.PushAnswer{Nodes: []api.PushedNode{node}}, nil
		}
		return nil, errors.New("this node has no stored configuration to return to; undo the edits by hand, or share them with quorumta apply")
	}
	shared, err := r.loadComplete(ctx, x)
	if err != nil {
		return nil, err
	}
	own, _ := r.loadedParts()
	r.writing.Lock()
	defer r.writing.Unlock()
	if !r.lastApplied().is(x) {
		return nil, errConcurrentPush
	}
	unchanged := !restored && len(r.Edits().Unapplied()) == 0 && r.runningDigest() == shared.Digest && !r.fileDiffersFromRunning()
	if err := r.installLocked(ctx, workingcopy.Version{Shared: shared, Source: provenance(x), Applied: last.Digest, Discard: true, Own: own}); err != nil {
		return nil, err
	}
	return &api.PushAnswer{Pushed: toAPIPushed(x), Unchanged: unchanged, Nodes: []api.PushedNode{node}}, nil
}

// loadComplete returns the configuration x, after storing its files.
func (r *Rollout) loadComplete(ctx context.Context, x control.Item) (scope.Part, error) {
	shared, err := r.loadItem(ctx, x)
	if err != nil {
		return shared, err
	}
	return shared, r.fetchFiles(ctx, shared.Files)
}

// inspect decodes a shared part with this node's own settings. Its paths lead to the version's stored files.
func (r *Rollout) inspect(shared scope.Part) (*config.File, error) {
	text, _ := scope.Merge(r.ownSettings(), shared, "the configuration that is being compared")
	return config.Inspect(text, r.pushedPath(), r.o.Node.Name())
}

// Edits compares the node's directory with the version that it has applied.
func (r *Rollout) Edits() workingcopy.Report { return r.directory.Report() }

// FilesDiffer reports whether the node's keys and tables differ from those of the version that it should run.
func (r *Rollout) FilesDiffer() bool {
	return r.Prescribed() && (r.isUnfinished() || len(r.Edits().Edited) > 0)
}
