package rollout

import (
	"os"
	"slices"

	"quorumta/internal/admin/api"
	"quorumta/internal/config"
	"quorumta/internal/config/scope"
	"quorumta/node/rules"
)

// wantsAdvice reports whether the author of a push should be warned about settings that cannot work as written. Jobs
// that update tables, commands that edit users or keys, and rollbacks are not warned.
func (r *Rollout) wantsAdvice(q *api.PushRequest, own, shared scope.Part) bool {
	if q.Number != 0 || (q.Interactive && !q.Own) {
		return false
	}
	loadedOwn, running := r.loadedParts()
	if shared.Settings != running.Settings {
		return true
	}
	if state := r.directory.State(); state != nil && state.Settings != "" && shared.Settings != state.Settings {
		return true // a reload has already activated the change on this node
	}
	if !q.Own || q.Partial {
		return false
	}
	if changed, _, err := rules.Changes(loadedOwn.Text, own.Text); err != nil || len(changed) > 0 {
		return true
	}
	return !r.changesFiles(running, shared)
}

// changesFiles reports whether the keys or tables of shared are known to differ from those of the running
// configuration, which has the same settings.
func (r *Rollout) changesFiles(running, shared scope.Part) bool {
	if running.Files != "" {
		return shared.Files != running.Files
	}
	f, err := r.inspect(running)
	if err != nil {
		return false // validation reports the error
	}
	r.mu.Lock()
	loadedAt := r.loadedAt
	r.mu.Unlock()
	return slices.ContainsFunc(f.Needs(), func(n config.Need) bool { // no version of the files is stored
		paths, _ := n.Files() // validation reports the error
		return slices.ContainsFunc(paths, func(path string) bool {
			info, err := os.Stat(path)
			return err == nil && info.ModTime().After(loadedAt)
		})
	})
}
