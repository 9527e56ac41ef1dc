package presenter

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"

	"quorumta/internal/system/spelling"
)

// maxSuggestions limits the suggested names, and maxEdits their edit distance.
const (
	maxSuggestions = 3
	maxEdits       = 2
	// maxTypedRunes is the longest input for which suggestions are computed.
	maxTypedRunes = 100
)

// Suggest returns spelling suggestions for typed from names, closest first and then most frequent.
func Suggest(typed string, names []string) []string {
	typed = strings.ToLower(typed)
	if utf8.RuneCountInString(typed) > maxTypedRunes {
		return nil
	}
	times, distances := map[string]int{}, map[string]int{}
	for _, name := range names {
		name = strings.ToLower(name)
		if times[name]++; times[name] > 1 {
			continue
		}
		if longer := utf8.RuneCountInString(name) - utf8.RuneCountInString(typed); max(longer, -longer) <= maxEdits {
			distances[name] = spelling.Distance(typed, name)
		}
	}
	var all []string
	for name, n := range distances {
		// Allow fewer edits in a short name, where two would make it a different one.
		if n > 0 && n <= min(maxEdits, len(typed)/4) {
			all = append(all, name)
		}
	}
	slices.SortFunc(all, func(a, b string) int {
		return cmp.Or(cmp.Compare(distances[a], distances[b]), cmp.Compare(times[b], times[a]), strings.Compare(a, b))
	})
	return all[:min(len(all), maxSuggestions)]
}
