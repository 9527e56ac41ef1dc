package textutil

// EditDistance returns the number of substitutions, insertions, deletions and transpositions of characters that
// turn one word into the other. Its cost is the product of their lengths.
func EditDistance(one, other string) int {
	a := []rune(one)
	b := []rune(other)
	before := make([]int, len(b)+1)
	last := make([]int, len(b)+1)
	row := make([]int, len(b)+1)
	for j := range last {
		last[j] = j
	}
	for i := range a {
		row[0] = i + 1
		for j := range b {
			substitution := last[j]
			if a[i] != b[j] {
				substitution++
			}
			row[j+1] = min(last[j+1]+1, row[j]+1, substitution)
			if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				row[j+1] = min(row[j+1], before[j-1]+1)
			}
		}
		oldest := before
		before = last
		last = row
		row = oldest
	}
	return last[len(b)]
}
