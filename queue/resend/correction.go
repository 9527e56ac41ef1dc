package resend

import (
	"strings"

	"quorumta/internal/textutil"
)

const (
	// maxTypos is the number of characters in which a correction may differ, unless only its domain does.
	maxTypos = 2
	// maxComparisons and maxAddressBytes bound the cost of PairCorrections.
	maxComparisons  = 50_000
	maxAddressBytes = 320
)

// PairCorrections maps old addresses to the new ones that evidently correct them: the two differ only in a typo or in
// their domains, and each is closer to the other than to any third address.
func PairCorrections(old, fresh []string) map[string]string {
	pairs := map[string]string{}
	if len(old)*len(fresh) > maxComparisons {
		return pairs
	}
	for _, address := range fresh {
		if wrong := closest(address, old); wrong != "" && closest(wrong, fresh) == address {
			pairs[wrong] = address
		}
	}
	return pairs
}

// closest returns the one candidate that resembles address most, or "".
func closest(address string, candidates []string) (best string) {
	const otherDomain, unrelated = maxTypos + 1, maxTypos + 2
	address = strings.ToLower(address)
	local := address[:strings.LastIndexByte(address, '@')+1]
	least := unrelated
	for _, candidate := range candidates {
		other := strings.ToLower(candidate)
		distance := unrelated
		if max(len(address), len(other)) <= maxAddressBytes {
			distance = textutil.EditDistance(address, other)
		}
		switch {
		case distance <= maxTypos:
		case local != "" && strings.HasPrefix(other, local):
			distance = otherDomain
		default:
			continue
		}
		if distance == least {
			best = ""
		} else if distance < least {
			best = candidate
			least = distance
		}
	}
	return best
}
