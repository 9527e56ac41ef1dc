package rollout

import (
	"context"
	"errors"
	"path/filepath"

	"quorumta/config"
	"quorumta/config/store"
	"quorumta/internal/textfile"
)

// A node's file can have an edit that is rejected or unfinished. The node then takes part in pushes with the settings
// that it has loaded, so that the edit neither takes effect nor keeps a new version from the node.

// Validator is the validation that decides which of a node's files take effect.
type Validator interface {
	// RejectsSettings reports whether the configuration file has an edit that must not take effect.
	RejectsSettings() bool
	// Load is like Options.Reload, but loads text in place of the file.
	Load(ctx context.Context, text []byte) error
	// Substitute returns the text that the node has loaded in place of its file, or nil.
	Substitute() []byte
	// Discard calls restore with the last accepted content of each rejected file, and reports whether it changed any.
	Discard(restore func(path string, content []byte) (changed bool, err error)) (bool, error)
}

// isRejected reports whether the configuration file has an edit that must not take effect.
func (r *Manager) isRejected() bool { return r.o.Validator != nil && r.o.Validator.RejectsSettings() }

// readLoaded returns the parts of the configuration that the node has just loaded.
func (r *Manager) readLoaded() (own, shared config.Part, err error) {
	if r.o.Validator != nil {
		if text := r.o.Validator.Substitute(); text != nil {
			return config.SplitFile(r.o.Memo, r.o.File, text)
		}
	}
	return config.ReadParts(r.o.Memo, r.o.File)
}

// loadedParts returns the parts of the running configuration.
func (r *Manager) loadedParts() (own, shared config.Part) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.loadedNodePart, r.running
}

// readAccepted returns the parts of the file or, if that is rejected, those of the running configuration.
func (r *Manager) readAccepted() (own, shared config.Part, err error) {
	if !r.isRejected() {
		return config.ReadParts(r.o.Memo, r.o.File)
	}
	own, shared = r.loadedParts()
	return own, shared, nil
}

// canKeepEdits reports whether the file has edited settings that can stay, because a version changes only other files.
func (r *Manager) canKeepEdits(version config.Part) bool {
	state := r.directory.State()
	_, running := r.loadedParts()
	if r.o.Validator == nil || state == nil || state.Settings != version.SettingsDigest || version.FileSetID == "" || running.FileSetID == "" {
		return false
	}
	text, err := textfile.Read(r.o.File)
	if err != nil || !store.HasFileSetID(text) {
		return false
	}
	_, edited, err := config.SplitFile(r.o.Memo, r.o.File, text)
	return err != nil || edited.SettingsDigest != version.SettingsDigest
}

// installFilesLocked installs a version with KeepEdits. The node goes on with its running settings.
func (r *Manager) installFilesLocked(ctx context.Context, v store.InstallOptions) error {
	own, running := r.loadedParts()
	shared, err := config.ParseSharedPart(r.o.Memo, []byte(store.WithFileSetID(string(running.Text), v.Shared.FileSetID)))
	if err != nil {
		return err
	}
	if shared.Digest == v.Shared.Digest {
		shared = v.Shared
	}
	text, _ := config.MergeParts(own, shared, v.Provenance)
	v.NodePart = own
	v.Reload = func() error { return r.o.Validator.Load(ctx, text) }
	return r.directory.Install(v)
}

// installOverRejectedLocked installs a version on a node whose file is rejected. Edits of node-specific settings stay
// in the file, because a forced reload may follow, but are loaded only if the version needs them.
func (r *Manager) installOverRejectedLocked(ctx context.Context, v store.InstallOptions) error {
	own, running := r.loadedParts()
	edited, _, err := config.ReadParts(r.o.Memo, r.o.File)
	if err != nil || len(edited.Text) == 0 {
		loaded, _ := config.MergeParts(own, running, fallbackProvenance)
		path, err := filepath.Abs(r.o.File)
		if err != nil {
			return err
		}
		if _, err := r.directory.Restore(path, loaded); err != nil {
			return err
		}
		edited = own
	}
	text, _ := config.MergeParts(own, v.Shared, v.Provenance)
	reloaded := false
	v.Reload = func() error {
		reloaded = true
		if edited.CombinedWith(v.Shared).Digest == own.CombinedWith(v.Shared).Digest {
			return r.o.Reload(ctx)
		}
		err := r.o.Validator.Load(ctx, text)
		if err != nil && r.o.Reload(ctx) == nil {
			return nil
		}
		return err
	}
	if err := r.directory.Install(v); err != nil || reloaded {
		return err
	}
	return v.Reload()
}

// discardRejected replaces the rejected files with their last accepted versions, and reports whether there were any.
func (r *Manager) discardRejected(ctx context.Context) (bool, error) {
	if r.o.Validator == nil {
		return false, nil
	}
	r.writeMu.Lock()
	defer r.writeMu.Unlock()
	changed, err := r.o.Validator.Discard(r.directory.Restore)
	if changed && !r.fileDiffersFromRunning() {
		err = errors.Join(err, r.o.Reload(ctx))
	}
	return changed, err
}
