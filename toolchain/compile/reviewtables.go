package compile

import (
	"fmt"
	"maps"
	"slices"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/policy/table"
	"quorumta/toolchain/lint"
)

// tableFindings returns the findings about invalid lines and values. If all is set, it adds those about lines that are
// unreachable or partly ignored, and about empty tables.
func (v *tableReview) tableFindings(all bool) (found []strict.Finding) {
	f := v.file
	for i := range f.Lookups {
		if l := &f.Lookups[i]; (l.File != "" || l.Pairs != nil) && !f.HasStandIn(fmt.Sprintf("lookups[%d]", i)) {
			found = append(found, v.lineFindings(v.Lookup(l.Name), l, i, all)...)
		}
	}
	// Networks and lists are not lookups, so their index is -1.
	for _, name := range slices.Sorted(maps.Keys(f.Nets)) {
		if l := (&config.Lookup{File: f.Nets[name].File, Form: "nets"}); l.File != "" && !f.HasStandIn("nets."+name) {
			found = append(found, v.lineFindings(v.open("nets."+name, l, true), l, -1, all)...)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(f.Lists)) {
		if l := (&config.Lookup{File: f.Lists[name].File}); l.File != "" && !f.HasStandIn("lists."+name) {
			found = append(found, v.lineFindings(v.List(name), l, -1, all)...)
		}
	}
	found = slices.Concat(found, v.unusableLimits(), v.unusableNextHops(), v.unusableApplicationNames())
	if all {
		found = append(found, v.unusableActions()...)
	}
	return found
}

// lineFindings implements tableFindings for one table, which is nil if it is unusable. index is that of its lookup, and
// matters only for pairs.
func (v *tableReview) lineFindings(t table.Table, l *config.Lookup, index int, all bool) (found []strict.Finding) {
	add := func(x table.LineError, effect string) {
		x.Message += effect
		found = append(found, lint.TableFinding(v.file, index, x.File, x))
	}
	skipped, ineffective := table.Problems(t)
	for _, x := range skipped {
		add(x, "; the line is skipped")
	}
	if !all {
		return found
	}
	for _, x := range ineffective {
		add(x, "")
	}
	switch file, ok := t.(*table.File); {
	case !ok || file.Size() > 0:
	case l.Tag != "":
		add(table.LineError{File: file.Path(), Message: "the table has no entries for the tag " + l.Tag}, "")
	case !awaitsUsers(v.file, l):
		add(table.LineError{File: file.Path(), Message: "the table has no entries"}, "")
	}
	return found
}
