package rollout

import "slices"

// The configuration directory and the data directory each record the version that the node has installed last. If
// the former's is older, that directory has been restored from a snapshot or a backup. An edit changes neither record.

// isRestored reports whether the directory predates the newest configuration, although last says that the node has
// installed that.
func (r *Rollout) isRestored(h *history, last appliedRecord) bool {
	if h.newest.Number == 0 || !last.is(h.newest) || last.Skipped {
		return false
	}
	state := r.directory.State()
	if state == nil { // the copy may be older than the first version
		return last.Original != "" && r.runningFiles() == "" && r.runningDigest() != last.Digest
	}
	// resumeSwitch records edited settings under the source of the version that they are based on.
	return state.Digest != last.Digest && !slices.Contains(state.Sources, provenance(h.newest))
}

// isRestoredUnedited reports whether the directory has been restored, and has no edits that a switch would replace.
func (r *Rollout) isRestoredUnedited(h *history, last appliedRecord) bool {
	if !r.isRestored(h, last) {
		return false
	}
	if r.directory.State() == nil {
		return r.runningDigest() == last.Original && !r.fileDiffersFromRunning()
	}
	return len(r.Edits().Unapplied()) == 0
}
