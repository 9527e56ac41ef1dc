package textutil

// EditDistance returns the number of substitutions, insertions, deletions and transpositions of characters that
// turn one word into the other. Its cost is the product of their lengths.
func EditDistance(one, other string) int {
	a := []rune(one)
	b := []rune(other)
	// Only three rows of the distance matrix are kept; transpositions need the oldest.
	twoRowsUp := make([]int, len(b)+1)
	previousRow := make([]int, len(b)+1)
	row := make([]int, len(b)+1)
	for j := range previousRow {
		previousRow[j] = j
	}
	for i := range a {
		row[0] = i + 1
		for j := range b {
			substitution := previousRow[j]
			if a[i] != b[j] {
				substitution++
			}
			row[j+1] = min(previousRow[j+1]+1, row[j]+1, substitution)
			if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				row[j+1] = min(row[j+1], twoRowsUp[j-1]+1)
			}
		}
		oldest := twoRowsUp
		twoRowsUp = previousRow
		previousRow = row
		row = oldest
	}
	return previousRow[len(b)]
}
