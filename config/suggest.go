package config

import (
	"slices"
	"strings"

	"quorumta/internal/textutil"
)

// maxTypos is the largest spelling distance of a suggestion.
const maxTypos = 2

// suggest returns a hint for an unknown word: the closest known words if they are close, and otherwise
// all known words.
func suggest(word string, known []string) string {
	byDistance := map[int][]string{}
	for _, k := range known {
		d := textutil.EditDistance(word, k)
		byDistance[d] = append(byDistance[d], k)
	}
	for d := range maxTypos + 1 {
		if closest := byDistance[d]; len(closest) > 0 {
			slices.Sort(closest)
			return "did you mean " + strings.Join(slices.Compact(closest), " or ") + "?"
		}
	}
	return "expected one of: " + strings.Join(known, ", ")
}
