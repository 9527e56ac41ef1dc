package node

import (
	"cmp"
	"path/filepath"
	"slices"

	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/node/reload"
	"quorumta/node/rollout"
	"quorumta/toolchain/relaycheck"
)

// lint returns the defects of the configuration f that fd describes, and the warnings about entries that cannot work as
// they are written. It reads every table.
func (fd *dryRunResult) lint(f *config.File) (defects, warnings []strict.Finding) {
	if f.Cluster.Witness { // it handles no mail
		return nil, nil
	}
	for _, x := range slices.Concat(fd.relayFindings(f), settingFindings(f), tableFindings(f, fd.tables)) {
		if x.IsDefect {
			defects = append(defects, x)
		} else {
			warnings = append(warnings, x)
		}
	}
	return defects, warnings
}

// relayFindings returns the open relays, and the mistakes that have nearly the same effect. A mistake that affects
// several listeners is reported once.
func (fd *dryRunResult) relayFindings(f *config.File) (found []strict.Finding) {
	if fd.clients == nil {
		return nil
	}
	analysis := relaycheck.NewAnalysis(f, fd.clients)
	for _, l := range f.Listeners {
		mistakes := analysis.LikelyErrors
		if warning := fd.openRelays[l.Name]; warning != "" {
			found = append(found, relaycheck.OpenRelayFinding(f, warning))
			mistakes = analysis.MistypedNetworkFindings
		}
		for _, x := range mistakes(&l) {
			if !slices.ContainsFunc(found, func(other strict.Finding) bool { return other.Key == x.Key && other.IsDefect == x.IsDefect }) {
				found = append(found, x)
			}
		}
	}
	return found
}

// maxStatusDefects limits the defects that a node lists in the cluster status.
const maxStatusDefects = 20

// listDefects adds the defects of the running configuration to c.
func listDefects(c *api.Configuration, g *reload.Validator) {
	path := g.Path()
	all := g.Defects()
	c.DefectCount = len(all)
	for _, x := range all[:min(len(all), maxStatusDefects)] {
		file, _ := filepath.Abs(cmp.Or(x.File, path)) // the working directory exists
		file = g.RelativeName(config.WithOriginalPaths(file, path))
		message := config.WithOriginalPaths(x.Message, path)
		if x.Hint != "" {
			message += "; " + x.Hint
		}
		c.Defects = append(c.Defects, api.Defect{File: file, Line: x.Line, Message: message})
	}
}

// versionDefectSelector returns a defectSelector that stores in found how a pushed version differs from the running configuration.
// It returns the open relays too, because reload.Validator reports those that are new, and an alert the others.
func (n *pushChecker) versionDefectSelector(q rollout.Candidate, found *rollout.Defects) defectSelector {
	return func(f *config.File, defects []strict.Finding) []strict.Finding {
		var added []strict.Finding
		if !q.Stored {
			added, found.Known = n.validator.ClassifyVersionDefects(f, defects, q.Authored)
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
