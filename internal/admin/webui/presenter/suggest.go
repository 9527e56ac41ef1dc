package presenter

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"
)

// maxSuggestions limits the suggested names, and maxEdits their edit distance.
const (
	maxSuggestions = 3
	maxEdits       = 2
	// maxTypedRunes is the longest input for which suggestions are computed.
	maxTypedRunes = 100
)

// Alike returns spelling suggestions for typed from names, closest first and then most frequent.
func Alike(typed string, names []string) []string {
	typed = strings.ToLower(typed)
	if utf8.RuneCountInString(typed) > maxTypedRunes {
		return nil
	}
	times, far := map[string]int{}, map[string]int{}
	for _, name := range names {
		name = strings.ToLower(name)
		if times[name]++; times[name] > 1 {
			continue
		}
		far[name] = editDistance([]rune(typed), []rune(name))
	}
	var all []string
	for name, n := range far {
		// Allow fewer edits in a short name, where two would make it a different one.
		if n > 0 && n <= min(maxEdits, len(typed)/4) {
			all = append(all, name)
		}
	}
	slices.SortFunc(all, func(a, b string) int {
		return cmp.Or(cmp.Compare(far[a], far[b]), cmp.Compare(times[b], times[a]), strings.Compare(a, b))
	})
	return all[:min(len(all), maxSuggestions)]
}

// editDistance returns the restricted Damerau-Levenshtein distance between a and b. If their lengths differ by
// more than maxEdits, it returns maxEdits+1.
func editDistance(a, b []rune) int {
	if len(a)-len(b) > maxEdits || len(b)-len(a) > maxEdits {
		return maxEdits + 1
	}
	before, last, row := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range last {
		last[j] = j
	}
	for i := range a {
		row[0] = i + 1
		for j := range b {
			wrong := 1
			if a[i] == b[j] {
				wrong = 0
			}
			row[j+1] = min(last[j+1]+1, row[j]+1, last[j]+wrong)
			if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				row[j+1] = min(row[j+1], before[j-1]+1)
			}
		}
		before, last, row = last, row, before
	}
	return last[len(b)]
}
