package node

import (
	"quorumta/internal/config"
	"quorumta/internal/config/diagnostic"
	"quorumta/node/internal/conditioncheck"
	"quorumta/node/internal/settingcheck"
	"quorumta/node/rules"
)

// settingFindings returns the defects of a valid configuration, and the warnings about entries that cannot work as they
// are written. It reads no table file.
func settingFindings(f *config.File) []diagnostic.Finding {
	if f.Cluster.Witness { // it handles no mail
		return nil
	}
	z := f.Env().NewAnalyzer()
	o := conditioncheck.Options{ImplicitListeners: []string{f.API.Listener().Name, programsListener}, HasPeers: hasPeers(f)}
	return diagnostic.Distinct(append(conditioncheck.Find(f, z, o), settingcheck.Find(f, z)...))
}

// tableFindings is like settingFindings for the entries of tables, lists, networks and alias files. opened, which may be
// nil, supplies the tables that are already loaded.
func tableFindings(f *config.File, opened *rules.Opened) []diagnostic.Finding {
	if f.Cluster.Witness {
		return nil
	}
	return rules.ReviewTables(f, opened)
}

// changeFindings returns the defects of a change that neither configuration has by itself.
func changeFindings(previous, next *config.File) []diagnostic.Finding {
	if next.Cluster.Witness {
		return nil
	}
	return settingcheck.FindMovedCredentials(previous, next)
}
