package node

import (
	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/toolchain/compile"
	"quorumta/toolchain/inbound"
	"quorumta/toolchain/lint"
)

// settingFindings returns the defects of a valid configuration, and the warnings about entries that cannot work as they
// are written. It reads no table file.
func settingFindings(f *config.File) []strict.Finding {
	if f.Cluster.Witness { // it handles no mail
		return nil
	}
	z := f.Env().NewAnalyzer()
	o := lint.ConditionOptions{ImplicitListeners: []string{f.API.Listener().Name, inbound.SendmailListenerName}, HasPeers: hasPeers(f)}
	return strict.DistinctFindings(append(lint.CheckConditions(f, z, o), lint.CheckSettings(f, z)...))
}

// tableFindings is like settingFindings for the entries of tables, lists, networks and alias files. opened, which may be
// nil, supplies the tables that are already loaded.
func tableFindings(f *config.File, opened *compile.OpenedTables) []strict.Finding {
	if f.Cluster.Witness {
		return nil
	}
	return compile.ReviewTables(f, opened)
}

// changeFindings returns the defects of a change that neither configuration has by itself.
func changeFindings(previous, next *config.File) []strict.Finding {
	if next.Cluster.Witness {
		return nil
	}
	return lint.FindMovedCredentials(previous, next)
}
