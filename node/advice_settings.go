package node

import (
	"fmt"

	"quorumta/internal/config"
	"quorumta/node/internal/settingcheck"
)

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
