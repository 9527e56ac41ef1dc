package gate

import (
	"cmp"
	"maps"
	"os"
	"slices"
	"strings"

	"quorumta/internal/config"
	"quorumta/node/internal/hazard"
)

// HasOnlyOldErrors reports whether the version at path can be loaded, and has errors that the running settings have
// too, such as an unreadable key of this node. They must not keep changes from the whole cluster.
func (g *Gate) HasOnlyOldErrors(path string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	s, err := readSettings(path)
	if err != nil || g.current == nil {
		return false
	}
	r := g.newReview(Pushed, s)
	r.replaced = g.installed
	running := r.build(r.previousText, nil)
	r.path = path
	r.replaced = nil
	o := r.build(s.text, nil)
	return len(o.Fatal) > 0 && len(o.Deferred) == 0 && len(without(messages(o.Fatal), messages(running.Fatal))) == 0
}

// compareVersion implements Gate.Hazards. It leaves this node's unapplied edits out of the comparison.
func (r *review) compareVersion(previous *config.File) (found []string) {
	if previous != nil {
		r.replaced = r.g.installed
	}
	o := r.build(r.settings.text, nil)
	if o.err != nil {
		return []string{o.err.Error()}
	}
	stored := map[string]*input{}
	before := *cmp.Or(r.previous.Profile, o.profile())
	if previous != nil {
		before.Keys = hazard.ReadSigningKeys(previous).Usable()
		for _, in := range inputsOf(previous) {
			stored[in.home] = in
		}
	}
	for _, in := range inputsOf(o.file) {
		if (in.aliases || len(in.tables) > 0) && (in.isStored() || o.file.PushedFiles == "") {
			found = append(found, r.compareStoredFiles(in, stored[in.home])...)
		}
	}
	o.NoMail = "" // a push reports these two for the whole cluster
	o.Revoked = nil
	return slices.Concat(found, o.openedRelays(&before), o.losses(&before))
}

// compareStoredFiles describes the damage to the files of an input. previous is the same input in the current version,
// or nil if the files are compared with the accepted ones.
func (r *review) compareStoredFiles(in, previous *input) (found []string) {
	stamps := in.stamps()
	for _, path := range slices.Sorted(maps.Keys(stamps)) {
		old, known := r.previous.Files[path]
		if previous != nil {
			if isSameFile(in.source(path), previous.source(path)) {
				continue
			}
			old, _ = previous.inspect(path, stampOf(previous.source(path))) // an error sets Unusable
		} else if !known || old.Stamp == stamps[path] {
			continue
		}
		v, err := in.inspect(path, stamps[path])
		if err != nil && !old.Unusable {
			found = append(found, strings.ReplaceAll(err.Error(), in.source(path), r.g.Name(path)))
		} else if reason := v.damage(old); reason != "" {
			found = append(found, r.g.Name(path)+" "+reason)
		}
	}
	return found
}

// isSameFile reports whether two paths lead to one file, as those of an unchanged file in two versions do.
func isSameFile(a, b string) bool {
	first, err := os.Stat(a)
	second, also := os.Stat(b)
	return err == nil && also == nil && os.SameFile(first, second)
}
