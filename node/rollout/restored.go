package rollout

import (
	"slices"

	"quorumta/config/store"
)

// The configuration directory and the data directory each record the version that the node has installed last. If
// the former's is older, that directory has been restored from a snapshot or a backup. An edit changes neither record.

// isRestored reports whether the directory predates the newest configuration, although last says that the node has
// installed that.
func (r *Manager) isRestored(h *history, last appliedRecord) bool {
	if h.newest.Number == 0 || !last.matches(h.newest) || last.Skipped {
		return false
	}
	state := r.directory.State()
	if state == nil { // the copy may be older than the first version
		return last.Original != "" && r.runningFileSetID() == "" && r.runningDigest() != last.Digest
	}
	// resumeSwitch records edited settings under the source of the version that they are based on.
	return state.Digest != last.Digest && !slices.Contains(state.Sources, provenance(h.newest))
}

// isRestoredUnedited reports whether the directory has been restored, and is known to have no edits that a switch would
// replace.
func (r *Manager) isRestoredUnedited(h *history, last appliedRecord) bool {
	if !r.isRestored(h, last) {
		return false
	}
	state := r.directory.State()
	switch {
	case state == nil:
		return r.runningDigest() == last.Original && r.directory.Matches(last.Original, last.originalFiles())
	case state.UnpackedSetID == "" && last.SettingsOnly: // neither version has files
		return r.directory.Matches(state.Digest, nil)
	case state.UnpackedSetID == "":
		return r.directory.Matches(state.Digest, last.originalFiles())
	}
	m, err := r.files.Manifest(state.UnpackedSetID)
	return err == nil && r.directory.Matches(state.Digest, m)
}

// originalFiles returns OriginalFiles. If they are unknown, it returns an empty list, so that any file counts as edited.
func (a appliedRecord) originalFiles() *store.Manifest {
	if a.OriginalFiles == nil {
		return &store.Manifest{}
	}
	return a.OriginalFiles
}

// addOriginal completes a record with what the directory held before it became a working copy. Restoring a copy from
// that time also removes the directory's own record of it.
func (r *Manager) addOriginal(record *appliedRecord) {
	state := r.directory.State()
	if state == nil || state.OriginalDigest == "" {
		return
	}
	if record.Original == "" {
		record.Original = state.OriginalDigest
	}
	if record.OriginalFiles == nil && record.Original == state.OriginalDigest {
		record.OriginalFiles, _ = r.files.Manifest(state.OriginalFiles) // they stay unknown after an error
	}
}

// isOutOfDate reports whether the node keeps a restored directory, from which it would refuse a push.
func (r *Manager) isOutOfDate() bool {
	return r.mode() != ModeFiles && !r.switching.Load() && r.isRestored(r.history(), r.lastApplied())
}

// logRestored says why the node is about to switch to the newest configuration.
func (r *Manager) logRestored(h *history) {
	message := "the configuration directory was restored from an older copy; switching to the cluster's version"
	if len(h.configs) > 1 {
		message += ". To return all nodes to older settings, run quorumta cluster config rollback"
	}
	r.o.Log.Warn(message, "number", h.newest.Number)
}
