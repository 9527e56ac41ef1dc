package presenter

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"
)

// mostAlike is how many names are proposed, mostSlips how many letters may differ.
const (
	mostAlike = 3
	mostSlips = 2
	// longestTyped bounds what names are compared with, letters.
	longestTyped = 100
)

// Alike are those names that somebody may have meant who has typed another one: the nearest first,
// and of these the most frequent.
func Alike(typed string, names []string) []string {
	typed = strings.ToLower(typed)
	if utf8.RuneCountInString(typed) > longestTyped {
		return nil
	}
	times, far := map[string]int{}, map[string]int{}
	for _, name := range names {
		name = strings.ToLower(name)
		if times[name]++; times[name] > 1 {
			continue
		}
		far[name] = slips([]rune(typed), []rune(name))
	}
	var all []string
	for name, n := range far {
		// In a short name two letters make another one.
		if n > 0 && n <= min(mostSlips, len(typed)/4) {
			all = append(all, name)
		}
	}
	slices.SortFunc(all, func(a, b string) int {
		return cmp.Or(cmp.Compare(far[a], far[b]), cmp.Compare(times[b], times[a]), strings.Compare(a, b))
	})
	return all[:min(len(all), mostAlike)]
}

// slips is how many letters were missed, doubled, mistaken or exchanged with their neighbour (the
// restricted distance of Damerau and Levenshtein); more than mostSlips where it is many.
func slips(a, b []rune) int {
	if len(a)-len(b) > mostSlips || len(b)-len(a) > mostSlips {
		return mostSlips + 1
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
