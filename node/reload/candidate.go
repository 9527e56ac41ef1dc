package reload

import (
	"cmp"
	"maps"
	"os"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/config"
)

// LoadRunning loads the running settings again, without the edits of their files that are rejected. Its errors, such as an
// expired certificate, are not the fault of a change. It returns nil if they cannot be loaded.
func (g *Validator) LoadRunning() *config.File {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.current == nil {
		return nil
	}
	r := g.newReview(TriggerPoll, g.current.settings.withoutIncludes())
	if r.run() != nil {
		return nil
	}
	return r.outcome.file
}

// compareVersion implements Validator.Hazards. It leaves this node's unapplied edits out of the comparison.
func (r *review) compareVersion(previous *config.File) []api.Question {
	if previous != nil {
		r.replaced = r.validator.pathsFromCopies
	}
	o := r.build(r.settings.text, nil)
	if o.err != nil {
		return api.NewQuestions("", o.err.Error())
	}
	var found []string
	stored := map[string]*watchedPath{}
	before := *cmp.Or(r.previous.Profile, o.profile())
	if previous != nil {
		before.Keys = ReadSigningKeys(previous).Usable()
		for _, in := range watchedPathsOf(previous, r.validator.o.Memo) {
			stored[in.editPath] = in
		}
	}
	for _, in := range watchedPathsOf(o.file, r.validator.o.Memo) {
		if (in.isAliasFile || len(in.tables) > 0) && (in.isStored() || o.file.PushedFiles == "") {
			found = append(found, r.compareStoredFiles(in, stored[in.editPath])...)
		}
	}
	o.NoMailReason = "" // a push reports these two for the whole cluster
	o.RevokedUsers = nil
	lostKeys := o.keys.LostSince(before.Keys)
	return slices.Concat(
		api.NewQuestions(api.QuestionDamageTable, found...),
		api.NewQuestions(api.QuestionOpenRelay, o.openedRelays(&before)...),
		api.NewQuestions(api.QuestionListeners, append(without(o.losses(&before), lostKeys), r.unusableSocket(o.file)...)...),
		api.NewQuestions(api.QuestionRemoveKey, lostKeys...),
	)
}

// compareStoredFiles describes the damage to the files of an input. previous is the same input in the current version,
// or nil if the files are compared with the accepted ones.
func (r *review) compareStoredFiles(in, previous *watchedPath) (found []string) {
	stamps := in.stamps()
	for _, path := range slices.Sorted(maps.Keys(stamps)) {
		old, known := r.previous.Files[path]
		oldSource := r.validator.store.CopyPath(path)
		if previous != nil {
			oldSource = previous.sourcePath(path)
			if isSameFile(in.sourcePath(path), oldSource) {
				continue
			}
			old, _ = previous.inspect(path, stampOf(oldSource)) // an error sets Unusable
		} else if !known || old.Stamp == stamps[path] {
			continue
		}
		v, err := in.inspect(path, stamps[path])
		in.compareText(&v, in.sourcePath(path), oldSource)
		if err != nil && !old.Unusable {
			found = append(found, strings.ReplaceAll(err.Error(), in.sourcePath(path), r.validator.RelativeName(path)))
		} else if reason := v.damageReason(old); reason != "" {
			found = append(found, r.validator.RelativeName(path)+" "+reason)
		}
	}
	return found
}

// isSameFile reports whether two paths lead to one file, as those of an unchanged file in two versions do.
func isSameFile(a, b string) bool {
	first, err := os.Stat(a)
	second, secondErr := os.Stat(b)
	return err == nil && secondErr == nil && os.SameFile(first, second)
}
