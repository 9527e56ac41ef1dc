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
	found := conditioncheck.Find(f, conditioncheck.Options{ImplicitListeners: []string{f.API.Listener().Name, programsListener}, HasPeers: hasPeers(f)})
	for _, x := range settingcheck.Find(f) {
		found = append(found, f.DefectAt(x.Path, x.Message, x.Message))
	}
	return diagnostic.Distinct(found)
}

// tableFindings is like settingFindings for the entries of tables, lists, networks and alias files. opened, which may be
// nil, supplies the tables that are already loaded.
func tableFindings(f *config.File, opened *rules.Opened) (found []diagnostic.Finding) {
	warnings, advice := rules.ReviewTables(f, opened)
	for _, text := range append(warnings, advice()...) {
		found = append(found, diagnostic.Finding{Fault: diagnostic.Fault{Message: text}, InTable: true, Key: diagnostic.NewKey(text)})
	}
	return diagnostic.Distinct(found)
}
