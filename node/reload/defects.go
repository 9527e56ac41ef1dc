package reload

import (
	"cmp"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/toolchain/relaycheck"
)

// knownDefects holds the keys of an accepted configuration's defects. The value is false for a line of a table that the
// node has loaded by itself, until a command has reported it. The map is nil if an older version wrote the record.
type knownDefects map[string]bool

// filterNew returns the defects that k lacks.
func (k knownDefects) filterNew(defects []strict.Finding) []strict.Finding {
	return filterFindings(defects, func(x strict.Finding) bool {
		_, known := k[x.Key]
		return !known
	})
}

// unreported returns the defects that are in effect, but that no command has reported.
func (k knownDefects) unreported(defects []strict.Finding) []strict.Finding {
	return filterFindings(defects, func(x strict.Finding) bool {
		reported, known := k[x.Key]
		return known && !reported
	})
}

// Defects returns the defects of the running configuration. The caller must not modify them.
func (g *Validator) Defects() []strict.Finding { return *g.defects.Load() }

// ClassifyVersionDefects returns those defects of a proposed version that the running configuration lacks, and the keys of those
// that it is known to have. It leaves open relays to Hazards. authored means that f comes from this node's directory.
func (g *Validator) ClassifyVersionDefects(f *config.File, defects []strict.Finding, authored bool) (added []strict.Finding, known []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.running == nil {
		return nil, nil
	}
	defects = withoutOpenRelays(defects)
	r := g.newReview(TriggerReload, settings{})
	added = append(r.withoutOld(defects), r.compareSettings(f)...)
	editsOnlyTables := authored && f.Digest() == g.running.Digest()
	for _, defect := range g.accepted.Defects.unreported(defects) {
		if editsOnlyTables || strings.HasPrefix(defect.File, config.PushedFilesDir(f.Path())+"/") {
			added = append(added, defect)
		}
	}
	for _, defect := range defects {
		if g.accepted.Defects[defect.Key] {
			known = append(known, defect.Key)
		}
	}
	return added, known
}

// HasAccepted reports whether the node with the data directory of f has accepted any configuration.
func HasAccepted(f *config.File) bool { return readRecord(f.DataDir).Settings != "" }

// NewDefectsInFile returns those defects of f that the node with the same data directory has not accepted, for another process
// such as the check command. f may be a staged copy of that node's file. Without such a node, all defects are new.
func (g *Validator) NewDefectsInFile(f *config.File, defects []strict.Finding) []strict.Finding {
	accepted := readRecord(f.DataDir)
	if accepted.Settings == "" {
		return defects
	}
	o := g.o
	o.Path = cmp.Or(accepted.Path, g.path)
	o.Node = accepted.Node
	owner := NewValidator(o)
	r := owner.newReview(triggerStart, settings{})
	r.previous = accepted
	installed, err := g.readSettings(owner.path)
	unedited := err == nil && installed.digest == accepted.Settings
	if last, ok := owner.lastAccepted(); ok {
		r.previousText = last.text
	} else if unedited {
		r.previousText = installed.text
	}
	added := r.withoutOld(defects)
	if unedited && owner.path == g.path {
		return append(added, accepted.Defects.unreported(defects)...)
	}
	return append(added, r.compareSettings(f)...)
}

// compareSettings returns the result of Options.Compare for the accepted settings and next, or nil if the former are unknown.
func (r *review) compareSettings(next *config.File) []strict.Finding {
	if r.validator.o.Compare == nil || r.previousText == nil {
		return nil
	}
	previous := r.validator.running
	if previous == nil {
		replaced, _ := r.acceptedCopies()
		var err error
		previous, err = r.validator.o.Load(r.previousText, r.path, config.Options{
			Node: r.node, NodeIsRunning: true, CopiesDir: r.validator.store.CopiesDir(), ReplacedPaths: replaced,
		})
		if err != nil {
			return nil
		}
	}
	return r.validator.o.Compare(previous, next)
}

// withoutOld returns the defects that the accepted configuration lacks. If the record does not list one, withoutOld may
// build that configuration again, because the checks of an older version, or of a node that had no peers yet, found
// less.
func (r *review) withoutOld(defects []strict.Finding) []strict.Finding {
	added := r.previous.Defects.filterNew(defects)
	if len(added) == 0 || r.previousText == nil {
		return added
	}
	if r.trigger != triggerStart && r.previous.Defects != nil && !slices.ContainsFunc(added, isInSettings) {
		return added // this process has judged the tables, and need not parse their copies
	}
	replaced, exact := r.acceptedCopies()
	if !exact && r.previous.Defects != nil {
		return added
	}
	previous := *r
	previous.replaced = replaced
	old := knownDefects{}
	for _, x := range previous.build(r.previousText, nil).defects() {
		old[x.Key] = true
	}
	return old.filterNew(added)
}

// acceptedCopies returns the inputs to read from their copies in order to build the accepted configuration. exact is
// false if a table without a copy has changed.
func (r *review) acceptedCopies() (editPaths []string, exact bool) {
	exact = true
	copied := map[string]bool{}
	for path, v := range r.previous.Files {
		if stampOf(path) == v.Stamp {
			continue
		}
		if v.Copied && r.validator.store.HasCopy(v.Input) {
			copied[v.Input] = true
		} else if v.Table.Bytes > 0 || v.Table.Blank {
			exact = false
		}
	}
	return slices.Sorted(maps.Keys(copied)), exact
}

// defectsInSettings returns the defects of an outcome that the record lacks, other than lines of tables. They count
// only while files are being changed, so a review of unchanged files does not search for them.
func (r *review) defectsInSettings(o *buildResult) []strict.Finding {
	if len(r.changed) == 0 || r.previous.Profile == nil {
		return nil
	}
	return r.previous.Defects.filterNew(filterFindings(withoutOpenRelays(o.defects()), isInSettings))
}

// exposures describes how the outcome lets more untrusted clients relay than the running configuration, without being
// an open relay. A start is not judged, because it has no other table to use.
func (r *review) exposures() (found []string) {
	if r.trigger == triggerStart || r.previous.Defects == nil {
		return nil
	}
	for _, x := range filterFindings(r.defectsInSettings(r.outcome), relaycheck.IsExposure) {
		found = append(found, x.Message)
	}
	return found
}

// blockingDefects returns the new defects for which the settings are refused. edited means that the settings have
// changed. New defects in tables that the node would load by itself go to r.ineffectiveLines instead, since refusing
// those would only hold back the rest.
func (r *review) blockingDefects(edited bool) (refused []strict.Finding) {
	if r.trigger == TriggerForce || r.previous.Profile == nil {
		return nil
	}
	if r.trigger == triggerStart {
		if !edited || r.allowNewDefects || r.previousText == nil || r.settings.externallyManaged {
			return nil
		}
		refused = r.withoutOld(filterFindings(withoutOpenRelays(r.outcome.defects()), isInSettings))
		return append(refused, r.compareSettings(r.outcome.file)...)
	}
	defects := withoutOpenRelays(r.outcome.defects())
	if edited {
		refused = r.compareSettings(r.outcome.file)
	} else {
		defects = filterFindings(defects, func(x strict.Finding) bool { return x.InTable })
		r.ineffectiveLines = r.previous.Defects.unreported(defects)
	}
	changed := map[string]bool{}
	for _, paths := range r.changed {
		for _, path := range paths {
			_, changed[path] = r.previous.Files[path]
		}
	}
	for _, x := range r.withoutOld(defects) {
		path, _ := filepath.Abs(x.File) // on error, it matches no file
		if x.InTable && (!edited || changed[path]) {
			r.ineffectiveLines = append(r.ineffectiveLines, x)
		} else {
			refused = append(refused, x)
		}
	}
	return refused
}

// recordDefects returns the keys of the reviewed configuration's defects, for acceptedRecord.Defects. A key's value is
// false for a line of a table that the node has loaded by itself, until a command has reported it.
func (r *review) recordDefects() knownDefects {
	unattended := r.trigger == TriggerPoll || r.trigger == triggerStart || r.trigger == TriggerPartial
	all := knownDefects{}
	for _, x := range r.outcome.defects() {
		reported, known := r.previous.Defects[x.Key]
		if !known {
			reported = !x.InTable || len(r.changed) == 0 || r.previous.Defects == nil
		}
		all[x.Key] = reported || !unattended
	}
	return all
}

// isInSettings reports whether a finding is about the settings, and not about a line of a table.
func isInSettings(x strict.Finding) bool { return !x.InTable }

// withoutOpenRelays omits the defects that openedRelays compares listener by listener.
func withoutOpenRelays(defects []strict.Finding) []strict.Finding {
	return filterFindings(defects, func(x strict.Finding) bool { return !relaycheck.IsOpenRelay(x) })
}

// filterFindings returns the findings for which keep is true.
func filterFindings(findings []strict.Finding, keep func(strict.Finding) bool) (kept []strict.Finding) {
	for _, x := range findings {
		if keep(x) {
			kept = append(kept, x)
		}
	}
	return kept
}

// maxPerTable and maxInSettings limit the findings that AbbreviateFindings keeps.
const (
	maxPerTable   = 10
	maxInSettings = 30
)

// AbbreviateFindings returns the first findings about the settings and about each table. Further ones count the others.
func AbbreviateFindings(findings []strict.Finding) (kept []strict.Finding) {
	type source struct {
		file  string
		limit int
	}
	var sources []source
	counts := map[source]int{}
	for _, x := range findings {
		s := source{x.File, maxInSettings}
		if x.InTable {
			s.limit = maxPerTable
		}
		if counts[s] == 0 {
			sources = append(sources, s)
		}
		counts[s]++
		if counts[s] <= s.limit {
			kept = append(kept, x)
		}
	}
	for _, s := range sources {
		if more := counts[s] - s.limit; more > 0 {
			kept = append(kept, strict.Warningf(s.file, "later entries have problems too: %d more", more))
		}
	}
	return kept
}

// DescribeFindings formats the result of AbbreviateFindings.
func DescribeFindings(findings []strict.Finding) []string {
	return strict.Lines(AbbreviateFindings(findings))
}
