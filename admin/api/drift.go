package api

import (
	"cmp"
	"maps"
	"path/filepath"
	"slices"
	"strings"
)

// Drift is the result of comparing the local files of the live full nodes.
type Drift struct {
	// Files lists the files that are not in order on some node.
	Files []FileDrift `json:"files,omitempty"`
	// Unknown lists the nodes that were not compared, because they did not respond.
	Unknown []string `json:"unknown,omitempty"`
}

// FileDrift names the nodes on which a file is not in order.
type FileDrift struct {
	// File is the path as the configuration has it.
	File       string   `json:"file"`
	Missing    []string `json:"missing,omitempty"`
	Unreadable []string `json:"unreadable,omitempty"`
	// Agreeing lists the nodes with the most common content, and Differing the others that have the file. If no
	// content is the most common, Agreeing is empty.
	Differing []string `json:"differing,omitempty"`
	Agreeing  []string `json:"agreeing,omitempty"`
	// NotPushed is set if a push does not distribute the file.
	NotPushed bool `json:"not_pushed,omitempty"`
}

// IsRepairableByPush reports whether some node has the file, and can distribute it with a push.
func (d FileDrift) IsRepairableByPush() bool {
	return !d.NotPushed && filepath.IsLocal(d.File) && len(d.Agreeing)+len(d.Differing) > 0
}

// Problem describes what is wrong, and where: "is missing on n2, n3".
func (d FileDrift) Problem() string {
	var parts []string
	if len(d.Missing) > 0 {
		parts = append(parts, "is missing on "+strings.Join(d.Missing, ", "))
	}
	if len(d.Unreadable) > 0 {
		parts = append(parts, "cannot be read on "+strings.Join(d.Unreadable, ", "))
	}
	if differing := strings.Join(d.Differing, ", "); differing != "" {
		if len(d.Agreeing) == 0 {
			parts = append(parts, "differs between "+differing)
		} else {
			parts = append(parts, "differs on "+differing+" from the copy that most nodes have")
		}
	}
	return strings.Join(parts, " and ")
}

// Text is the file's name followed by Problem.
func (d FileDrift) Text() string { return d.File + " " + d.Problem() }

// FollowsPush reports whether a node with this status should run the latest pushed configuration.
func (s *Status) FollowsPush(own LocalStatus) bool {
	return len(s.Configurations) > 0 && !s.Outdated && !own.managedByFiles() && (own.Configuration == nil || !own.Configuration.NoPushes)
}

// managedByFiles reports whether the node has cluster.managed_by: files.
func (own LocalStatus) managedByFiles() bool {
	return own.Configuration != nil && own.Configuration.ManagedBy == "files"
}

// ManagedByFiles reports whether a responding node is managed by its files, so that the cluster refuses pushes.
func (s *Status) ManagedByFiles() bool {
	return slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.managedByFiles() })
}

// MixedModes describes the values of cluster.managed_by on the full nodes, as in "files (n1), not set (n2, n3)".
// It returns "" if they agree.
func (s *Status) MixedModes() string {
	byMode := map[string][]string{}
	for _, n := range s.Nodes {
		if n.Configuration != nil && !n.Witness {
			mode := cmp.Or(n.Configuration.ManagedBy, "not set")
			byMode[mode] = append(byMode[mode], n.Name)
		}
	}
	if len(byMode) < 2 {
		return ""
	}
	var parts []string
	for _, mode := range slices.Sorted(maps.Keys(byMode)) {
		parts = append(parts, mode+" ("+strings.Join(byMode[mode], ", ")+")")
	}
	return strings.Join(parts, ", ")
}
