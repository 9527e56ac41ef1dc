package node

import (
	"fmt"
	"slices"

	"quorumta/internal/config"
	"quorumta/node/internal/conditioncheck"
	"quorumta/node/internal/settingcheck"
)

// adviceWarnings returns warnings about a valid configuration that cannot work as it is written. They are printed by
// the commands that an administrator runs after an edit, and are not computed at a start or reload. rules.ReviewTables
// supplies those about tables.
func adviceWarnings(f *config.File) []string {
	return slices.Concat(conditionAdvice(f), settingAdvice(f))
}

// conditionAdvice warns about conditions that can never match.
func conditionAdvice(f *config.File) []string {
	if f.Cluster.Witness { // it evaluates none, and has no listeners
		return nil
	}
	return conditioncheck.Warnings(f, conditioncheck.Options{ImplicitListeners: []string{f.API.Listener().Name, programsListener}, HasPeers: hasPeers(f)})
}

// maxSettingWarnings limits the warnings of settingAdvice. Finding the position of each parses the file again.
const maxSettingWarnings = 30

// settingAdvice warns about entries that an earlier one hides, and about settings that have no effect.
func settingAdvice(f *config.File) (warnings []string) {
	found := settingcheck.Find(f)
	for i, x := range found {
		if i == maxSettingWarnings {
			return append(warnings, fmt.Sprintf("%s: further warnings about settings: %d; correct those above to see them", f.Path(), len(found)-i))
		}
		warnings = append(warnings, f.ErrorAt(x.Path, x.Message).Error())
	}
	return warnings
}
