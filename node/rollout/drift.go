package rollout

import (
	"cmp"
	"maps"
	"slices"

	"quorumta/admin/api"
)

// driftFinding is a file that is not in order on some nodes.
type driftFinding struct {
	api.FileDrift
	// Required is set if mail fails on the nodes that lack the file.
	Required bool
}

// fileID identifies a file across nodes.
type fileID struct{ source, name string }

// id returns the file's identity. The source alone identifies a placeholder and the file of a node-specific key.
func (x InventoryFile) id() fileID {
	if x.Local || x.NoMatch {
		return fileID{source: x.Source}
	}
	return fileID{x.Source, x.Name}
}

// compareInventories compares the inventories of nodes, and returns the findings sorted by file. A file is expected on the
// nodes that have its source.
func compareInventories(byNode map[string]Inventory) (all []driftFinding) {
	copies := map[fileID]map[string]InventoryFile{}
	sources := map[string]map[string]bool{}
	matched := map[string]bool{} // the sources for which some node has a file
	for node, inventory := range byNode {
		for _, x := range inventory {
			if copies[x.id()] == nil {
				copies[x.id()] = map[string]InventoryFile{}
			}
			if sources[x.Source] == nil {
				sources[x.Source] = map[string]bool{}
			}
			copies[x.id()][node] = x
			sources[x.Source][node] = true
			matched[x.Source] = matched[x.Source] || !x.NoMatch
		}
	}
	for id, byNode := range copies {
		expected := slices.Sorted(maps.Keys(sources[id.source]))
		for _, node := range expected {
			if _, has := byNode[node]; !has { // only a directory's files are not listed when they are absent
				byNode[node] = InventoryFile{State: cmp.Or(copies[fileID{source: id.source}][node].State, FileMissing)}
			}
		}
		isPlaceholder := slices.ContainsFunc(expected, func(node string) bool { return byNode[node].NoMatch })
		if f, ok := compareCopies(expected, byNode); ok && !(isPlaceholder && matched[id.source]) {
			all = append(all, f)
		}
	}
	slices.SortFunc(all, func(a, b driftFinding) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Text(), b.Text()))
	})
	return slices.CompactFunc(all, func(a, b driftFinding) bool { return a.Text() == b.Text() && a.Required == b.Required })
}

// compareCopies compares the nodes' copies of one file. The most common content is taken to be right. found is true if
// the copies differ, or if all nodes lack a required file.
func compareCopies(nodes []string, copies map[string]InventoryFile) (f driftFinding, found bool) {
	bySum := map[string][]string{}
	for _, node := range nodes {
		x := copies[node]
		f.File = cmp.Or(f.File, x.Name)
		f.Required = f.Required || x.Required
		f.NotPushed = f.NotPushed || x.NotPushed
		switch x.State {
		case FileMissing:
			f.Missing = append(f.Missing, node)
		case FileUnreadable:
			f.Unreadable = append(f.Unreadable, node)
		default:
			bySum[x.Sum] = append(bySum[x.Sum], node)
		}
	}
	groups := slices.SortedFunc(maps.Values(bySum), func(a, b []string) int { return len(b) - len(a) })
	if len(groups) == 1 || (len(groups) > 1 && len(groups[0]) > len(groups[1])) {
		f.Agreeing = groups[0]
		groups = groups[1:]
	}
	f.Differing = slices.Sorted(slices.Values(slices.Concat(groups...)))
	if len(f.Missing) == len(nodes) {
		return f, f.Required
	}
	return f, len(f.Agreeing) < len(nodes)
}
