package config

import (
	"slices"
	"strconv"

	"quorumta/config/value"
)

// checkRetries validates the retry rules and retry limits.
func (c *checker) checkRetries() {
	names := map[string]bool{}
	for i, r := range c.file.Retry {
		path := "retry[" + strconv.Itoa(i) + "]"
		c.checkUniqueName(path, r.Name, names)
		c.checkCondition(path+".if", r.If, "sender", "rcpt")
		c.checkWarnAfter(path+".warn_after", r.WarnAfter)
	}
}

// checkWarnAfter verifies that the ages for delay warnings are positive and strictly ascending.
func (c *checker) checkWarnAfter(path string, ages []value.Duration) {
	if !slices.IsSorted(ages) || len(slices.Compact(slices.Clone(ages))) < len(ages) || (len(ages) > 0 && ages[0] <= 0) {
		c.errorAt(path, "warn_after must list positive durations in ascending order", "for example: [4h, 8h, 1d]")
	}
}
