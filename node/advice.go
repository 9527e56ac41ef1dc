package node

import (
	"slices"

	"quorumta/internal/config"
)

// adviceWarnings returns warnings about a valid configuration that cannot work as it is written. They are printed by
// the commands that an administrator runs after an edit, and are not computed at a start or reload. rules.ReviewTables
// supplies those about tables.
func adviceWarnings(f *config.File) []string {
	return slices.Concat(conditionAdvice(f), settingAdvice(f))
}
