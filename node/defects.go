package node

import (
	"cmp"
	"path/filepath"
	"slices"

	"quorumta/internal/admin/api"
	"quorumta/internal/config"
	"quorumta/internal/config/diagnostic"
	"quorumta/node/internal/gate"
	"quorumta/node/internal/relaycheck"
	"quorumta/node/rollout"
)

// lint returns the defects of the configuration f that fd describes, and the warnings about entries that cannot work as
// they are written. It reads every table.
func (fd *findings) lint(f *config.File) (defects, warnings []diagnostic.Finding) {
	if f.Cluster.Witness { // it handles no mail
		return nil, nil
	}
	for _, x := range slices.Concat(fd.relayFindings(f), settingFindings(f), tableFindings(f, fd.opened)) {
		if x.Harmful {
			defects = append(defects, x)
		} else {
			warnings = append(warnings, x)
		}
	}
	return defects, warnings
}

// relayFindings returns the open relays, and the mistakes that have nearly the same effect. A mistake that affects
// several listeners is reported once.
func (fd *findings) relayFindings(f *config.File) (found []diagnostic.Finding) {
	if fd.clients == nil {
		return nil
	}
	analysis := relaycheck.NewAnalysis(f, fd.clients)
	for _, l := range f.Listeners {
		mistakes := analysis.Suspicions
		if warning := fd.openListeners[l.Name]; warning != "" {
			found = append(found, relaycheck.OpenRelay(f, warning))
			mistakes = analysis.MistakesBehindOpening
		}
		for _, x := range mistakes(&l) {
			if !slices.ContainsFunc(found, func(other diagnostic.Finding) bool { return other.Key == x.Key && other.Harmful == x.Harmful }) {
				found = append(found, x)
			}
		}
	}
	return found
}

// maxStatusDefects limits the defects that a node lists in the cluster status.
const maxStatusDefects = 20

// listDefects adds the defects of the running configuration to c.
func listDefects(c *api.Configuration, g *gate.Gate) {
	path := g.Path()
	all := g.Defects()
	c.DefectCount = len(all)
	for _, x := range all[:min(len(all), maxStatusDefects)] {
		file, _ := filepath.Abs(cmp.Or(x.File, path)) // the working directory exists
		file = g.Name(config.WithOriginalPaths(file, path))
		message := config.WithOriginalPaths(x.Message, path)
		if x.Hint != "" {
			message += "; " + x.Hint
		}
		c.Defects = append(c.Defects, api.Defect{File: file, Line: x.Line, Message: message})
	}
}

// judgeVersion returns a defectJudge that stores in found how a pushed version differs from the running configuration.
// It returns the open relays too, because the gate reports those that are new, and an alert the others.
func (n *node) judgeVersion(q rollout.Candidate, found *rollout.Defects) defectJudge {
	return func(f *config.File, defects []diagnostic.Finding) []diagnostic.Finding {
		var added []diagnostic.Finding
		if !q.Stored {
			added, found.Known = n.pushes.gate.JudgeVersion(f, defects, q.Authored)
		}
		for _, x := range added {
			found.Added = append(found.Added, rollout.Defect{Key: x.Key, Text: x.String(), InTable: x.InTable})
		}
		for _, x := range defects {
			if relaycheck.IsOpenRelay(x) {
				added = append(added, x)
			}
		}
		return added
	}
}
