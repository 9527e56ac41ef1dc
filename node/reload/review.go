package reload

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/config/strict"
	"quorumta/internal/fileutil"
	"quorumta/internal/lazyregexp"
	"quorumta/toolchain/relaycheck"
)

// review is one validation of some settings and their files. It changes nothing.
type review struct {
	validator *Validator
	trigger   Trigger
	settings  settings
	// path and node are the file name and the node name with which the settings are loaded.
	path, node string
	// previous is what has been accepted, and previousText its settings, or nil if they are unknown.
	previous     acceptedRecord
	previousText []byte
	// isBeingWritten, if set, recognizes the files that are still being written. They are left to a later review.
	isBeingWritten func(path, stamp string) bool
	// allowNewDefects lets a start accept settings with a new defect.
	allowNewDefects bool
	// replacesFile is set if a start falls back to these settings, because those in the file are unusable.
	replacesFile bool
	// awaitsWriters is set if someone has asked for the files to be loaded, and so waits for those that are being written.
	awaitsWriters bool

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
	// ineffectiveLines holds the new defects in tables that do not keep the settings from being loaded.
	ineffectiveLines []strict.Finding
	// defective is set if the settings are refused for a new defect.
	defective bool
}

// newReview returns a review against the configuration that the node runs.
func (g *Validator) newReview(trigger Trigger, s settings) *review {
	r := &review{validator: g, trigger: trigger, settings: s, path: g.o.Path, node: g.o.Node, previous: g.accepted}
	if g.current != nil {
		r.previousText = g.current.settings.expandedText
	}
	if g.startConfig != nil && trigger != triggerStart {
		r.node = g.startConfig.Node
	}
	return r
}

// run validates the files and then the settings. It returns an error if the settings must not be loaded.
func (r *review) run() error {
	declared, err := config.DecodeLeniently(r.validator.o.Memo, r.settings.text, r.path, r.node)
	if err == nil && r.validator.readsEdits && r.settings.managedByPush {
		declared, err = config.Decode(r.settings.text, r.path, config.Options{Node: r.node, Memo: r.validator.o.Memo})
	}
	if err != nil {
		return err
	}
	r.inputs = watchedPathsOf(declared, r.validator.o.Memo)
	r.stamps = map[string]string{}
	r.files = map[string]fileVersion{}
	r.changed = map[*watchedPath][]string{}
	for _, in := range r.inputs {
		r.compareFiles(in)
	}
	r.outcome = r.build(r.settings.text, r.postponed)
	if r.trigger != TriggerForce && len(r.fileProblems(r.outcome)) > 0 {
		r.rejectFaultyFiles()
		r.rejectUncopiedTables()
	}
	slices.Sort(r.replaced)
	return r.checkLoadable()
}

// compareFiles compares each changed file of a watched path with its accepted version, and accepts, rejects or
// postpones it in r.
func (r *review) compareFiles(in *watchedPath) {
	stamps := in.stamps()
	// Add the accepted files that have been deleted.
	for path, old := range r.previous.Files {
		if _, listed := stamps[path]; !listed && old.Input == in.editPath && old.Stamp != missingStamp && stampOf(in.sourcePath(path)) == missingStamp {
			stamps[path] = missingStamp
		}
	}
	for _, path := range slices.Sorted(maps.Keys(stamps)) {
		stamp := stamps[path]
		old, known := r.previous.Files[path]
		if known {
			r.files[path] = old
		}
		if stamp != old.Stamp && r.isBeingWritten != nil && r.isBeingWritten(path, stamp) {
			r.postpone(in, path)
			continue
		}
		if stamp != old.Stamp && !in.isStored() {
			if _, err := fileutil.AwaitComplete(path, r.writerTimeout(in)); err != nil { // r.stamps lacks it, so a poll loads it later
				r.reject(in, Rejection{Path: path, Reason: err.Error(), stamp: stamp, unloadable: true})
				continue
			}
			stamp = stampOf(path)
		}
		r.stamps[path] = stamp
		if known && stamp == old.Stamp && !old.Unusable {
			continue
		}
		v, err := in.inspect(path, stamp)
		// Deleting a file of credentials revokes them.
		exempt := in.isStored() || (stamp == missingStamp && (in.Key == "api.keys" || in.Key == "web.passwords"))
		if reason := r.rejectionReason(in, path, v, err); reason != "" && !exempt {
			r.reject(in, Rejection{Path: path, Reason: reason, stamp: stamp, unloadable: err != nil})
			continue
		}
		if !exempt && r.awaitsApply(in) && r.differsFromCopy(in, path) {
			reason := r.validator.RelativeName(path) + " has an edit that takes effect only through quorumta apply"
			r.reject(in, Rejection{Path: path, Reason: reason, AwaitsApply: true, stamp: stamp, unfinished: true})
			continue
		}
		if reason := r.postponeReason(in, path, v); reason != "" && !exempt {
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
	if x, ok := findRejection(r.validator.current.rejected, path); ok {
		r.reject(in, x)
	} else if r.hasCopy(in) {
		r.postponed = append(r.postponed, in.editPath)
	}
}

// rejectionReason returns why a changed file is rejected by itself, or "". v and err are the results of inspecting it.
func (r *review) rejectionReason(in *watchedPath, path string, v fileVersion, err error) string {
	old, known := r.previous.Files[path]
	switch {
	case !known || old.Unusable:
		return ""
	case err != nil:
		return err.Error()
	case r.trigger == TriggerForce, r.trigger == triggerStart && r.settings.externallyManaged && v.Table.Blank:
		return ""
	}
	in.compareText(&v, in.sourcePath(path), r.validator.store.CopyPath(path))
	if reason := v.damageReason(old); reason != "" {
		return r.validator.RelativeName(path) + " " + reason
	}
	x, ok := r.previous.Rejected[path]
	if r.trigger == triggerStart && ok && x.Stamp == v.Stamp && r.hasCopy(in) && r.settings.digest == r.previous.Settings {
		return x.Reason // some guards need a running node
	}
	return ""
}

// postponeReason returns why a valid table has to wait for a reload or a start, or "".
func (r *review) postponeReason(in *watchedPath, path string, v fileVersion) string {
	old := r.previous.Files[path]
	reason := v.Table.UnfinishedReason(old.Table)
	requested := r.trigger != TriggerPoll && r.trigger != TriggerPush
	if reason == "" || requested || len(in.tables) == 0 || v.Stamp == missingStamp || old.Stamp == missingStamp || old.Unusable {
		return ""
	}
	return r.validator.RelativeName(path) + " " + reason + "; if it is complete, run quorumta apply or quorumta reload"
}

// reject keeps the accepted version of a file.
func (r *review) reject(in *watchedPath, x Rejection) {
	if !x.AwaitsApply {
		x.Tables = slices.Sorted(maps.Keys(in.tables))
	}
	if _, repeated := findRejection(r.rejected, x.Path); !repeated {
		r.rejected = append(r.rejected, x)
	}
	delete(r.files, x.Path)
	if old, known := r.previous.Files[x.Path]; known {
		r.files[x.Path] = old
	}
	if r.hasCopy(in) && !slices.Contains(r.replaced, in.editPath) {
		r.replaced = append(r.replaced, in.editPath)
	}
}

// rejectChanges rejects all changed files of an input.
func (r *review) rejectChanges(in *watchedPath, reasons []string) {
	for _, path := range r.changed[in] {
		r.reject(in, Rejection{Path: path, Reason: r.validator.RelativeName(path) + ": " + strings.Join(reasons, "; "), stamp: r.stamps[path]})
	}
	delete(r.changed, in)
}

// hasCopy reports whether the store has the accepted version of all files of an input.
func (r *review) hasCopy(in *watchedPath) bool {
	if r.settings.externallyManaged {
		return false
	}
	if in.Kind == schema.File {
		old := r.previous.Files[in.editPath]
		return old.Copied && (old.Stamp == missingStamp || r.validator.store.HasCopy(in.editPath))
	}
	for _, old := range r.previous.Files {
		if old.Input == in.editPath && !old.Copied {
			return false
		}
	}
	return r.validator.store.HasCopy(in.editPath)
}

// build builds the configuration in text. It reads the rejected paths, and those in extraCopies, from their accepted
// copies.
func (r *review) build(text []byte, extraCopies []string) *buildResult {
	o := &buildResult{}
	options := config.Options{
		Node: r.node, NodeIsRunning: r.trigger != triggerStart, IgnoreEdits: !r.validator.readsEdits,
		CopiesDir: r.validator.store.CopiesDir(), ReplacedPaths: slices.Concat(r.replaced, extraCopies),
	}
	o.file, o.Findings, o.err = r.validator.o.Build(text, r.path, options)
	if o.err != nil {
		return &buildResult{err: o.err}
	}
	o.keys = ReadSigningKeys(o.file)
	return o
}

// problems lists the errors and failed examples of an outcome, and the ways in which it is worse than the accepted configuration.
func (r *review) problems(o *buildResult) []string {
	all := append(errorMessages(o.startError()), o.openedRelays(r.previous.Profile)...)
	// The other findings can be intended, and neither a deployment nor a start without a fallback can use force.
	if o.file != nil && r.previous.Profile != nil && r.previousText != nil && !r.settings.externallyManaged {
		all = slices.Concat(all, errorMessages(o.Deferred), o.losses(r.previous.Profile))
	}
	all = append(all, r.failedExamples(o)...)
	for i := range all {
		all[i] = config.WithOriginalPaths(all[i], r.validator.path)
	}
	return all
}

// fileProblems is like problems, and adds the defects that a changed file may have caused.
func (r *review) fileProblems(o *buildResult) []string {
	all := r.problems(o)
	for _, x := range r.defectsInSettings(o) {
		all = append(all, config.WithOriginalPaths(x.Message, r.validator.path))
	}
	return all
}

// pairedKey matches the end of the keys of a certificate and its private key, which are valid only together.
var pairedKey = lazyregexp.New(`\.(cert|key)(_file)?$`)

// rejectFaultyFiles rejects the changed files that cause problems. It starts from their accepted versions, and adds the
// changes one at a time.
func (r *review) rejectFaultyFiles() {
	groups := map[string][]*watchedPath{}
	var withheld []string
	for _, in := range r.inputs {
		if len(r.changed[in]) > 0 && r.hasCopy(in) {
			name := pairedKey.ReplaceAllString(in.Key, "")
			groups[name] = append(groups[name], in)
			withheld = append(withheld, in.editPath)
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
			withheld = without(withheld, []string{in.editPath})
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

// rejectUncopiedTables rejects the changed tables that have no copy, if the same settings now open the relay. If one of
// them has been rejected before, the others are not blamed.
func (r *review) rejectUncopiedTables() {
	opened := append(r.outcome.openedRelays(r.previous.Profile), r.exposures()...)
	if len(opened) == 0 {
		return
	}
	var suspects, rejectedBefore []*watchedPath
	for _, in := range r.inputs {
		if len(r.changed[in]) == 0 || len(in.tables) == 0 || r.hasCopy(in) || r.isRelayBaseline(in) {
			continue
		}
		suspects = append(suspects, in)
		if x, ok := r.previous.Rejected[r.changed[in][0]]; ok && x.Stamp == r.stamps[r.changed[in][0]] {
			rejectedBefore = append(rejectedBefore, in)
		}
	}
	if len(rejectedBefore) > 0 || r.settings.digest != r.previous.Settings {
		suspects = rejectedBefore
	}
	for _, in := range suspects {
		r.rejectChanges(in, opened)
	}
}

// isRelayBaseline reports whether the openings that the current check finds in an input's tables count as accepted. That
// holds at the first start after an upgrade of the check, for tables that were replaced by ones of the same size, as a
// new container does with all of them. The record has no digest of their content.
func (r *review) isRelayBaseline(in *watchedPath) bool {
	if r.trigger != triggerStart || r.previous.Profile.RelayCheck == relaycheck.VersionCurrent {
		return false
	}
	return !slices.ContainsFunc(r.changed[in], func(path string) bool { return r.files[path].Table != r.previous.Files[path].Table })
}

// rejectedWithoutCopy returns the rejected files that the configuration would read nevertheless.
func (r *review) rejectedWithoutCopy() []Rejection {
	return slices.DeleteFunc(slices.Clone(r.rejected), func(x Rejection) bool {
		return slices.ContainsFunc(r.replaced, func(editPath string) bool { return x.Path == editPath || strings.HasPrefix(x.Path, editPath+"/") })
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

// checkLoadable returns an error if the settings must not be loaded, by the rules for the review's trigger. It also
// sets r.defective and r.ineffectiveLines.
func (r *review) checkLoadable() error {
	if r.trigger == TriggerPush || r.trigger == TriggerPoll || r.outcome.err != nil {
		return r.outcome.err
	}
	edited := r.trigger != TriggerForce && r.settings.digest != r.previous.Settings
	var newProblems []string
	if edited {
		newProblems = r.problems(r.outcome)
	}
	if len(newProblems) > 0 && r.previousText != nil { // a certificate can expire without any change
		newProblems = without(newProblems, r.problems(r.build(r.previousText, nil)))
	}
	toleratesStartError := len(newProblems) == 0 && (r.trigger == TriggerPartial || (r.trigger == TriggerReload && edited))
	if err := r.outcome.startError(); err != nil && r.trigger != TriggerForce && !toleratesStartError {
		return err
	}
	obstacles := r.rejected
	if r.trigger == triggerStart || r.trigger == TriggerPartial {
		obstacles = r.rejectedWithoutCopy()
	}
	var reasons guardError
	for _, x := range obstacles {
		if x.unloadable || x.AwaitsApply {
			return errors.New(x.Reason)
		}
		reasons = append(reasons, x.Reason)
	}
	reasons = append(reasons, newProblems...)
	refused := r.blockingDefects(edited)
	r.defective = len(refused) > 0
	reasons = append(reasons, DescribeFindings(refused)...)
	if edited && r.trigger != triggerStart {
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
