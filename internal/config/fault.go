package config

import (
	"strings"

	"quorumta/internal/config/diagnostic"
	"quorumta/internal/system/spelling"
)

// Fault is a configuration error with its location, and Faults is a list of them in file order.
type (
	Fault  = diagnostic.Fault
	Faults = diagnostic.Faults
)

// suggest returns a hint for an unknown word: the closest known word if there is a close one, and otherwise
// all known words.
func suggest(word string, known []string) string {
	best, minDistance := "", 3
	for _, k := range known {
		if d := spelling.Distance(word, k); d < minDistance {
			best, minDistance = k, d
		}
	}
	if best != "" {
		return "did you mean " + best + "?"
	}
	return "expected one of: " + strings.Join(known, ", ")
}
