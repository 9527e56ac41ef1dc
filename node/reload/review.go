package reload

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/config/strict"
	"quorumta/internal/lazyregexp"
)

// review is one validation of some settings and their files. It changes nothing.
type review struct {
	g        *Validator
	route    Trigger
	settings settings
	// path and node are the file name and the node name with which the settings are loaded.
	path, node string
	// previous is what has been accepted, and previousText its settings, or nil if they are unknown.
	previous     acceptedRecord
	previousText []byte
	// unsettled, if set, recognizes the files that are still being written. They are left to a later review.
	unsettled func(path, stamp string) bool
	// tolerant lets a start accept settings with a new defect.
	tolerant bool

	// The other fields are results.
	inputs []*watchedPath
	// stamps holds the files that were examined, and files their accepted versions, by path.
	stamps map[string]string
	files  map[string]fileVersion
	// changed lists the files that are accepted in a new version.
	changed  map[*watchedPath][]string
	rejected []Rejection
	// replaced lists the inputs to read from their copies, and postponed those with unsettled files.
	replaced, postponed []string
	// incomplete is set if any file was unsettled.
	incomplete bool
	outcome    *buildResult
	// uselessLines holds the new defects in tables that do not keep the settings from being loaded.
	uselessLines []strict.Finding
	// defective is set if the settings are refused for a new defect.
	defective bool
}

// newReview returns a review against the configuration that the node runs.
func (g *Validator) newReview(route Trigger, s settings) *review {
	r := &review{g: g, route: route, settings: s, path: g.o.Path, node: g.o.Node, previous: g.accepted}
	if g.current != nil {
		r.previousText = g.current.settings.complete
	}
	if g.first != nil && route != triggerStart {
		r.node = g.first.Node
	}
	return r
}

// run validates the files and then the settings. It returns an error if the settings must not be loaded.
func (r *review) run() error {
	declared, err := config.DecodeLeniently(r.settings.text, r.path, r.node)
	if err != nil {
		return err
	}
	r.inputs = watchedPathsOf(declared, r.g.o.Memo)
	r.stamps = map[string]string{}
	r.files = map[string]fileVersion{}
	r.changed = map[*watchedPath][]string{}
	for _, in := range r.inputs {
		r.compareFiles(in)
	}
	r.outcome = r.build(r.settings.text, r.postponed)
	if r.route != TriggerForce && len(r.fileProblems(r.outcome)) > 0 {
		r.blameFiles()
		r.blameUncopiedTables()
	}
	slices.Sort(r.replaced)
	return r.verdict()
}

// compareFiles compares each changed file of an input with its accepted version.
func (r *review) compareFiles(in *watchedPath) {
	stamps := in.stamps()
	for path, old := range r.previous.Files {
		if _, listed := stamps[path]; !listed && old.Input == in.home && old.Stamp != missingStamp && stampOf(in.source(path)) == missingStamp {
			stamps[path] = missingStamp
		}
	}
	for _, path := range slices.Sorted(maps.Keys(stamps)) {
		stamp := stamps[path]
		old, known := r.previous.Files[path]
		if known {
			r.files[path] = old
		}
		if stamp != old.Stamp && r.unsettled != nil && r.unsettled(path, stamp) {
			r.postpone(in, path)
			continue
		}
		r.stamps[path] = stamp
		if known && stamp == old.Stamp && !old.Unusable {
			continue
		}
		v, err := in.inspect(path, stamp)
		// Deleting a file of credentials revokes them.
		exempt := in.isStored() || (stamp == missingStamp && (in.Key == "api.keys" || in.Key == "web.passwords"))
		if reason := r.objection(in, path, v, err); reason != "" && !exempt {
			r.reject(in, Rejection{Path: path, Reason: reason, stamp: stamp, broken: err != nil})
			continue
		}
		if reason := r.unfinished(in, path, v); reason != "" && !exempt {
			r.reject(in, Rejection{Path: path, Reason: reason, stamp: stamp, unfinished: true})
			continue
		}
		r.files[path] = v
		if !exempt {
			r.changed[in] = append(r.changed[in], path)
		}
	}
}

// postpone leaves a file as it is, accepted or rejected.
func (r *review) postpone(in *watchedPath, path string) {
	r.incomplete = true
	if x, ok := findRejection(r.g.current.rejected, path); ok {
		r.reject(in, x)
	} else if r.hasCopy(in) {
		r.postponed = append(r.postponed, in.home)
	}
}

// objection returns why a changed file is rejected by itself, or "". v and err are the results of inspecting it.
func (r *review) objection(in *watchedPath, path string, v fileVersion, err error) string {
	old, known := r.previous.Files[path]
	switch {
	case !known || old.Unusable:
		return ""
	case err != nil:
		return err.Error()
	case r.route == TriggerForce, r.route == triggerStart && r.settings.deployed && v.Table.Blank:
		return ""
	}
	v.compareEnd(in.source(path), r.g.store.Path(path))
	if reason := v.damage(old); reason != "" {
		return r.g.Name(path) + " " + reason
	}
	x, ok := r.previous.Rejected[path]
	if r.route == triggerStart && ok && x.Stamp == v.Stamp && r.hasCopy(in) && r.settings.digest == r.previous.Settings {
		return x.Reason // some guards need a running node
	}
	return ""
}

// unfinished returns why a valid table has to wait for a reload or a start, or "".
func (r *review) unfinished(in *watchedPath, path string, v fileVersion) string {
	old := r.previous.Files[path]
	reason := v.Table.Unfinished(old.Table)
	requested := r.route != TriggerPoll && r.route != TriggerPush
	if reason == "" || requested || len(in.tables) == 0 || v.Stamp == missingStamp || old.Stamp == missingStamp || old.Unusable {
		return ""
	}
	return r.g.Name(path) + " " + reason + "; if it is complete, run quorumta apply or quorumta reload"
}

// reject keeps the accepted version of a file.
func (r *review) reject(in *watchedPath, x Rejection) {
	x.Tables = slices.Sorted(maps.Keys(in.tables))
	if _, repeated := findRejection(r.rejected, x.Path); !repeated {
		r.rejected = append(r.rejected, x)
	}
	delete(r.files, x.Path)
	if old, known := r.previous.Files[x.Path]; known {
		r.files[x.Path] = old
	}
	if r.hasCopy(in) && !slices.Contains(r.replaced, in.home) {
		r.replaced = append(r.replaced, in.home)
	}
}

// rejectChanges rejects all changed files of an input.
func (r *review) rejectChanges(in *watchedPath, reasons []string) {
	for _, path := range r.changed[in] {
		r.reject(in, Rejection{Path: path, Reason: r.g.Name(path) + ": " + strings.Join(reasons, "; "), stamp: r.stamps[path]})
	}
	delete(r.changed, in)
}

// hasCopy reports whether the store has the accepted version of all files of an input.
func (r *review) hasCopy(in *watchedPath) bool {
	if r.settings.deployed {
		return false
	}
	if in.Kind == schema.File {
		old := r.previous.Files[in.home]
		return old.Copied && (old.Stamp == missingStamp || r.g.store.Has(in.home))
	}
	for _, old := range r.previous.Files {
		if old.Input == in.home && !old.Copied {
			return false
		}
	}
	return r.g.store.Has(in.home)
}

// build builds text with the copies of the rejected inputs and of some more.
func (r *review) build(text []byte, more []string) *buildResult {
	o := &buildResult{}
	options := config.Options{Node: r.node, Running: r.route != triggerStart, Copies: r.g.store.Root(), Replaced: slices.Concat(r.replaced, more)}
	o.file, o.Findings, o.err = r.g.o.Build(text, r.path, options)
	if o.err != nil {
		return &buildResult{err: o.err}
	}
	o.keys = ReadSigningKeys(o.file)
	return o
}

// problems lists the errors of an outcome, and the ways in which it is worse than the accepted configuration.
func (r *review) problems(o *buildResult) []string {
	// If the previous settings are known, building them shows which openings are new.
	all := append(errorMessages(o.startError()), o.openedRelays(r.previous.Profile, r.previousText != nil)...)
	// The other findings can be intended, and neither a deployment nor a start without a fallback can use force.
	if o.file != nil && r.previous.Profile != nil && r.previousText != nil && !r.settings.deployed {
		all = slices.Concat(all, errorMessages(o.Deferred), o.losses(r.previous.Profile))
	}
	for i := range all {
		all[i] = config.WithOriginalPaths(all[i], r.g.path)
	}
	return all
}

// fileProblems is like problems, and adds the defects that a changed file may have caused.
func (r *review) fileProblems(o *buildResult) []string {
	all := r.problems(o)
	for _, x := range r.defectsInSettings(o) {
		all = append(all, config.WithOriginalPaths(x.Message, r.g.path))
	}
	return all
}

// pairedKey matches the end of the keys of a certificate and its private key, which are valid only together.
var pairedKey = lazyregexp.New(`\.(cert|key)(_file)?$`)

// blameFiles rejects the changed files that cause problems. It starts from their accepted versions, and adds the
// changes one at a time.
func (r *review) blameFiles() {
	groups := map[string][]*watchedPath{}
	var withheld []string
	for _, in := range r.inputs {
		if len(r.changed[in]) > 0 && r.hasCopy(in) {
			name := pairedKey.ReplaceAllString(in.Key, "")
			groups[name] = append(groups[name], in)
			withheld = append(withheld, in.home)
		}
	}
	if len(groups) == 0 {
		return
	}
	all := r.fileProblems(r.outcome)
	base := r.build(r.settings.text, slices.Concat(withheld, r.postponed))
	if len(without(all, r.fileProblems(base))) == 0 || (base.err != nil && r.outcome.err == nil) {
		return
	}
	r.outcome = base
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		for _, in := range groups[name] {
			withheld = without(withheld, []string{in.home})
		}
		next := r.build(r.settings.text, slices.Concat(withheld, r.postponed))
		caused := without(r.fileProblems(next), r.fileProblems(r.outcome))
		if len(caused) == 0 {
			r.outcome = next
			continue
		}
		for _, in := range groups[name] {
			r.rejectChanges(in, caused)
		}
	}
}

// blameUncopiedTables rejects the changed tables that have no copy, if the same settings now open the relay. If one of
// them has been rejected before, the others are not blamed.
func (r *review) blameUncopiedTables() {
	opened := append(r.outcome.openedRelays(r.previous.Profile, false), r.exposures()...)
	if len(opened) == 0 {
		return
	}
	var suspects, repeated []*watchedPath
	for _, in := range r.inputs {
		if len(r.changed[in]) == 0 || len(in.tables) == 0 || r.hasCopy(in) {
			continue
		}
		suspects = append(suspects, in)
		if x, ok := r.previous.Rejected[r.changed[in][0]]; ok && x.Stamp == r.stamps[r.changed[in][0]] {
			repeated = append(repeated, in)
		}
	}
	if len(repeated) > 0 || r.settings.digest != r.previous.Settings {
		suspects = repeated
	}
	for _, in := range suspects {
		r.rejectChanges(in, opened)
	}
}

// unreplaced returns the rejected files that the configuration would read nevertheless.
func (r *review) unreplaced() []Rejection {
	return slices.DeleteFunc(slices.Clone(r.rejected), func(x Rejection) bool {
		return slices.ContainsFunc(r.replaced, func(home string) bool { return x.Path == home || strings.HasPrefix(x.Path, home+"/") })
	})
}

// guardError objects to a valid configuration.
type guardError []string

// Error implements error.
func (e guardError) Error() string { return strings.Join(e, "\n") }

// NeedsForce reports whether TriggerForce would overcome an error of Reload.
func NeedsForce(err error) bool {
	_, ok := errors.AsType[guardError](err)
	return ok
}

// verdict returns an error if the settings must not be loaded by the review's route.
func (r *review) verdict() error {
	if r.route == TriggerPush || r.route == TriggerPoll || r.outcome.err != nil {
		return r.outcome.err
	}
	edited := r.route != TriggerForce && r.settings.digest != r.previous.Settings
	var caused []string
	if edited {
		caused = r.problems(r.outcome)
	}
	if len(caused) > 0 && r.previousText != nil { // a certificate can expire without any change
		caused = without(caused, r.problems(r.build(r.previousText, nil)))
	}
	harmless := len(caused) == 0 && (r.route == TriggerPartial || (r.route == TriggerReload && edited))
	if err := r.outcome.startError(); err != nil && r.route != TriggerForce && !harmless {
		return err
	}
	obstacles := r.rejected
	if r.route == triggerStart || r.route == TriggerPartial {
		obstacles = r.unreplaced()
	}
	var reasons guardError
	for _, x := range obstacles {
		if x.broken {
			return errors.New(x.Reason)
		}
		reasons = append(reasons, x.Reason)
	}
	reasons = append(reasons, caused...)
	refused := r.judgeDefects(edited)
	r.defective = len(refused) > 0
	reasons = append(reasons, DescribeFindings(refused, "")...)
	if edited && r.route != triggerStart {
		reasons = append(reasons, r.unusableSocket(r.outcome.file)...)
	}
	if len(reasons) > 0 {
		return reasons
	}
	return nil
}

// unusableSocket describes a new socket of f that the next start could not create.
func (r *review) unusableSocket(f *config.File) []string {
	if r.previous.Profile == nil {
		return nil
	}
	return errorMessages(checkUnixSockets(f, r.previous.Profile.Addresses, false))
}

// findRejection returns the rejection of the file at path.
func findRejection(all []Rejection, path string) (Rejection, bool) {
	if i := slices.IndexFunc(all, func(x Rejection) bool { return x.Path == path }); i >= 0 {
		return all[i], true
	}
	return Rejection{}, false
}
